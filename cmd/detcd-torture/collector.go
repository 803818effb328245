package main

import (
	"context"
	"net"

	otlp "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
)

// collector is an OTLP trace collector that discards all spans.
type collector struct {
	otlp.UnimplementedTraceServiceServer
}

func (collector) Export(context.Context,
	*otlp.ExportTraceServiceRequest) (*otlp.ExportTraceServiceResponse, error) {
	return &otlp.ExportTraceServiceResponse{}, nil
}

func startCollector() (address string, stop func(), _ error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	server := grpc.NewServer()
	otlp.RegisterTraceServiceServer(server, collector{})
	go func() { _ = server.Serve(l) }() // returns after Stop
	return l.Addr().String(), server.Stop, nil
}
