package tracing

import (
	"context"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

// Dashboards count a server's errors by the status of its spans, and find calls by these names.
func TestRequest_FollowsTheConventionsForServers(t *testing.T) {
	for _, c := range []struct {
		err    error
		name   string
		number int64
		failed string // the server's failure; empty: there is none
	}{
		{nil, "OK", 0, ""},
		{rpctypes.ErrGRPCLeaseNotFound, "NOT_FOUND", 5, ""},
		{rpctypes.ErrGRPCPermissionDenied, "PERMISSION_DENIED", 7, ""},
		{rpctypes.ErrGRPCNoSpace, "RESOURCE_EXHAUSTED", 8, ""},
		{context.Canceled, "UNKNOWN", 2, "context canceled"},
		{rpctypes.ErrGRPCNoLeader, "UNAVAILABLE", 14, "etcdserver: no leader"},
	} {
		sent := tracetest.NewInMemoryExporter()
		provider := sdk.NewTracerProvider(sdk.WithSyncer(sent))
		tracer := &Tracer{provider: provider, tracer: provider.Tracer("")}
		r := tracer.Begin(t.Context(), "etcdserverpb.Lease/LeaseRevoke", time.Now())
		r.End(time.Now(), c.err)
		spans := sent.GetSpans()
		if len(spans) != 1 {
			t.Fatalf("%d spans", len(spans))
		}
		got, want := attribute.NewSet(spans[0].Attributes...), attribute.NewSet(
			attribute.String("rpc.system.name", "grpc"), attribute.String("rpc.method", "etcdserverpb.Lease/LeaseRevoke"), attribute.String("rpc.response.status_code", c.name),
			attribute.String("rpc.system", "grpc"), attribute.Int64("rpc.grpc.status_code", c.number))
		if !got.Equals(&want) {
			t.Errorf("%v: %v", c.err, spans[0].Attributes)
		}
		status := sdk.Status{}
		if c.failed != "" {
			status = sdk.Status{Code: codes.Error, Description: c.failed}
		}
		if spans[0].Status != status {
			t.Errorf("%v: the span's status is %v", c.err, spans[0].Status)
		}
	}
}
