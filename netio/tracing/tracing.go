// Package tracing sends spans of requests to an OpenTelemetry collector.
//
// A request continues the client's trace (W3C traceparent), or starts a new one. Its spans are
// created at response time, from recorded timestamps, so untraced requests cost nothing. The trace
// id enters the Raft log with the request, so every tracing member adds its sync and apply spans to
// the same trace. Their parent is the "raft" span of the member that received the request, whose id
// derives from the trace id and the entry's index.
//
// Concurrency: any goroutine may call any method. Recording never waits for the collector: spans
// that cannot be sent in time are dropped.
package tracing

import (
	"context"
	"encoding/binary"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/zap"
	"google.golang.org/genproto/googleapis/rpc/code"
	grpccodes "google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Tracer creates spans. A nil Tracer creates none.
type Tracer struct {
	provider *sdk.TracerProvider
	tracer   trace.Tracer
}

// exportLogInterval is the minimum time between warnings about failed exports.
const exportLogInterval = 10 * time.Second

// New returns a tracer. It does not wait for the collector, which may start later.
func New(c config.Tracing) (*Tracer, error) {
	client, err := otlptracegrpc.New(context.Background(), otlptracegrpc.WithInsecure(), otlptracegrpc.WithEndpoint(c.Address))
	if err != nil {
		return nil, err
	}
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	attrs := []attribute.KeyValue{attribute.String("service.name", c.Service)}
	if c.Instance != "" {
		attrs = append(attrs, attribute.String("service.instance.id", c.Instance))
	}
	provider := sdk.NewTracerProvider(
		sdk.WithBatcher(&exporter{SpanExporter: client, log: c.Logger, address: c.Address, limiter: logging.NewRateLimiter(exportLogInterval)}),
		sdk.WithResource(resource.NewSchemaless(attrs...)),
		sdk.WithSampler(sdk.ParentBased(sdk.TraceIDRatioBased(float64(c.PerMillion)/1e6))),
		sdk.WithIDGenerator(idGenerator{}),
	)
	return &Tracer{provider: provider, tracer: provider.Tracer("github.com/detcd/detcd")}, nil
}

// closeTimeout bounds the wait for the collector at shutdown.
const closeTimeout = time.Second

// Close flushes the remaining spans, until ctx is done or closeTimeout expires.
func (t *Tracer) Close(ctx context.Context) error {
	if t == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	return t.provider.Shutdown(ctx)
}

// exporter logs export errors, which the library would pass to a process-wide handler.
type exporter struct {
	sdk.SpanExporter
	log     *zap.Logger
	address string
	limiter *logging.RateLimiter
}

// ExportSpans implements sdk.SpanExporter.
func (e *exporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	err := e.SpanExporter.ExportSpans(ctx, spans)
	if err != nil {
		if _, ok := e.limiter.Allow(""); ok {
			e.log.Warn("failed to export traces to the collector", zap.String("address", e.address), zap.Int("spans-lost", len(spans)), zap.Error(err))
		}
	}
	return nil
}

// Request is a traced request. A nil Request is untraced.
type Request struct {
	tracer *Tracer
	ctx    context.Context // carries the span, for its children
	span   trace.Span
}

// Begin starts the span of a client request. It returns nil if the request is not sampled.
func (t *Tracer) Begin(ctx context.Context, method string, start time.Time) *Request {
	if t == nil {
		return nil
	}
	parent := propagation.TraceContext{}.Extract(ctx, metadataCarrier{ctx})
	spanCtx, span := t.tracer.Start(parent, method, trace.WithTimestamp(start), trace.WithSpanKind(trace.SpanKindServer),
		trace.WithAttributes(attribute.String("rpc.system.name", "grpc"), attribute.String("rpc.method", method), attribute.String("rpc.system", "grpc")))
	if !span.SpanContext().IsSampled() {
		return nil
	}
	return &Request{tracer: t, ctx: spanCtx, span: span}
}

// ID returns the trace id for the Raft log, or zero if there is none.
func (r *Request) ID() (id logentry.TraceID) {
	if r != nil {
		id = logentry.TraceID(r.span.SpanContext().TraceID())
	}
	return id
}

// Step records a child span.
func (r *Request) Step(name string, start, end time.Time) {
	r.tracer.recordSpan(r.ctx, name, start, end)
}

// Raft records the span that lasts until the request's entry is applied. All members' spans for
// that entry are its children.
func (r *Request) Raft(index uint64, start, end time.Time) {
	ctx := context.WithValue(r.ctx, spanIDKey{}, raftSpanID(r.ID(), index))
	r.tracer.recordSpan(ctx, "raft", start, end, attribute.Int64("entry", int64(index)))
}

// End ends the request's span. err is the error returned to the client. By OpenTelemetry's
// conventions only server faults mark the span as failed; a missing lease is the client's mistake.
// The former attribute names (rpc.system, rpc.grpc.status_code) stay beside the new ones, for
// existing queries.
func (r *Request) End(end time.Time, err error) {
	st := status.Convert(err)
	r.span.SetAttributes(attribute.String("rpc.response.status_code", code.Code(st.Code()).String()), attribute.Int64("rpc.grpc.status_code", int64(st.Code())))
	switch st.Code() {
	case grpccodes.Unknown, grpccodes.DeadlineExceeded, grpccodes.Unimplemented, grpccodes.Internal, grpccodes.Unavailable, grpccodes.DataLoss:
		r.span.SetStatus(codes.Error, st.Message())
	}
	r.span.End(trace.WithTimestamp(end))
}

// Entry records this member's sync and apply spans for a Raft entry.
func (t *Tracer) Entry(id logentry.TraceID, index uint64, written, durable, committed, applied time.Time) {
	ctx := trace.ContextWithRemoteSpanContext(context.Background(), trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID(id), SpanID: raftSpanID(id, index), TraceFlags: trace.FlagsSampled, Remote: true,
	}))
	attr := attribute.Int64("entry", int64(index))
	if !durable.IsZero() {
		t.recordSpan(ctx, "sync", written, durable, attr)
	}
	t.recordSpan(ctx, "apply", committed, applied, attr)
}

func (t *Tracer) recordSpan(ctx context.Context, name string, start, end time.Time, attrs ...attribute.KeyValue) {
	_, span := t.tracer.Start(ctx, name, trace.WithTimestamp(start), trace.WithAttributes(attrs...))
	span.End(trace.WithTimestamp(end))
}

// raftSpanID returns the id of an entry's "raft" span. It is the same on every member.
func raftSpanID(id logentry.TraceID, index uint64) (span trace.SpanID) {
	binary.BigEndian.PutUint64(span[:], binary.BigEndian.Uint64(id[8:])^index)
	if !span.IsValid() {
		span[0] = 1
	}
	return span
}

// metadataCarrier reads a request's incoming gRPC metadata.
type metadataCarrier struct{ ctx context.Context }

var _ propagation.TextMapCarrier = metadataCarrier{}

// Get implements propagation.TextMapCarrier.
func (c metadataCarrier) Get(key string) string {
	if v := metadata.ValueFromIncomingContext(c.ctx, key); len(v) > 0 {
		return v[0]
	}
	return ""
}

// Set implements propagation.TextMapCarrier.
func (metadataCarrier) Set(string, string) {}

// Keys implements propagation.TextMapCarrier.
func (metadataCarrier) Keys() []string { return nil }
