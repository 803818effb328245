package main

import (
	"context"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/node/inspectpb"
)

// diagnosticConfig returns config for a single endpoint, marked so that a member that started
// without quorum accepts the connection.
func diagnosticConfig(config *clientv3.Config, endpoint string) clientv3.Config {
	c := *config
	c.Endpoints = []string{endpoint}
	c.DialOptions = append(slices.Clip(c.DialOptions),
		grpc.WithMaxHeaderListSize(inspectpb.DiagnosticHeaderListSize))
	return c
}

// probeStatus makes one short Status call. It does not log in, which would need quorum.
func (a *app) probeStatus(ctx context.Context, endpoint string) (*pb.StatusResponse, error) {
	config := diagnosticConfig(a.lastConfig, endpoint)
	config.Username = ""
	config.Password = ""
	config.MaxUnaryRetries = 1
	config.Logger = zap.NewNop()
	c, err := clientv3.New(config)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, defaultProbeTimeout)
	defer cancel()
	return pb.NewMaintenanceClient(c.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
}

// showStarting prints the status of endpoints that timed out because they wait for quorum. It goes
// to stderr, and the command still fails: scripts use `endpoint status` as a readiness check.
func (a *app) showStarting(endpoints []string) {
	var statuses []show.Status
	for _, endpoint := range endpoints {
		status, err := a.probeStatus(context.Background(), endpoint)
		if err == nil && status.GetLeader() == 0 {
			statuses = append(statuses, show.Status{Endpoint: endpoint, Status: status})
		}
	}
	if len(statuses) == 0 {
		return
	}
	fmt.Fprintln(a.stderr, "Not ready, waiting for quorum:")
	printer, _ := show.New(a.stderr, show.Options{Format: a.global.format, Width: a.width})
	_ = printer.Print(show.EndpointStatus(statuses)) // the command has failed already
}
