package main

import (
	"crypto/tls"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/tls/tlstest"
)

// A cluster has plain URLs while it changes to TLS. They get no login, but must not hide the rest.
func TestCluster_ContinuesAfterAPlainURL(t *testing.T) {
	ca := tlstest.NewAuthority(t, "ca")
	l, _ := endpoint(t)
	secure := "https://" + l.Addr().String()
	plain := "http://" + answering(t, nil)
	answers := map[string]proto.Message{
		pb.Auth_Authenticate_FullMethodName: &pb.AuthenticateResponse{Token: "token"},
		pb.Cluster_MemberList_FullMethodName: &pb.MemberListResponse{Members: []*pb.Member{
			{ID: 1, ClientURLs: []string{plain}}, {ID: 2, ClientURLs: []string{secure}},
		}},
		pb.Maintenance_Status_FullMethodName: &pb.StatusResponse{Header: &pb.ResponseHeader{}},
		pb.Maintenance_HashKV_FullMethodName: &pb.HashKVResponse{Header: &pb.ResponseHeader{}},
	}
	listener := tls.NewListener(l, &tls.Config{NextProtos: []string{"h2"},
		Certificates: []tls.Certificate{ca.Issue("member", nil).TLS()}})
	serve(t, listener, func(_ any, s grpc.ServerStream) error {
		var request []byte
		if err := s.RecvMsg(&request); err != nil {
			return err
		}
		method, _ := grpc.MethodFromServerStream(s)
		response, err := proto.Marshal(answers[method]) // empty for other methods
		if err != nil {
			return err
		}
		return s.SendMsg(&response)
	})
	for _, command := range []string{"endpoint status", "endpoint hashkv", "defrag"} {
		a, stdout, stderr := inProcess("detcdctl")
		code := a.run(append(strings.Fields(command), "--cluster", "--endpoints", secure,
			"--cacert", ca.File, "--user", "root:secret", "--dial-timeout=1m",
			"--command-timeout=1m"))
		if code != exitError || !strings.Contains(stdout.String(), secure) ||
			!strings.Contains(stderr.String(), plain) {
			t.Errorf("%s: exit %d, stdout %q, stderr %q", command, code, stdout, stderr)
		}
	}
}
