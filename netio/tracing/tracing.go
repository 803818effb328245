// Package tracing sends spans of requests to an OpenTelemetry collector.
//
// A request's trace is the client's, if it comes with one (W3C's traceparent), or begins here. Its spans are made when it is answered, from the times that were
// noted on its way, so a request that is not traced pays nothing. The trace's id goes into the log with the request. So each member that traces tells how long its disk and its
// apply took for that entry, in the same trace. It says so below the span "raft" of the member that was asked: the id of that span follows from the trace and the entry.
//
// Concurrency: all methods may be called by any goroutine. None of them waits for the collector: what can't be sent in time is dropped.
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

	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/statemachine"
)

// Config says where spans go.
type Config struct {
	// Address is the collector's, host:port, for OTLP over gRPC without TLS.
	Address string
	// Service is the same for all members, Instance another one for each.
	Service, Instance string
	// PerMillion is how many of a million requests begin a trace here. Those of a client that traces them are traced in any case.
	PerMillion int64
	// Logger is told when spans can't be sent; nil: nobody is.
	Logger *zap.Logger
}

// Tracer makes spans. A nil Tracer makes none.
type Tracer struct {
	provider *sdk.TracerProvider
	tracer   trace.Tracer
}

// exportLogInterval is the least time between two lines about spans that could not be sent.
const exportLogInterval = 10 * time.Second

// New returns a tracer. It does not wait for the collector, which may come later.
func New(c Config) (*Tracer, error) {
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
		sdk.WithBatcher(&exporter{SpanExporter: client, log: c.Logger, address: c.Address, limiter: logging.NewRarely(exportLogInterval)}),
		sdk.WithResource(resource.NewSchemaless(attrs...)),
		sdk.WithSampler(sdk.ParentBased(sdk.TraceIDRatioBased(float64(c.PerMillion)/1e6))),
		sdk.WithIDGenerator(idGenerator{}),
	)
	return &Tracer{provider: provider, tracer: provider.Tracer("github.com/detcd/detcd")}, nil
}

// closeTimeout is how long the end of a member waits for the collector.
const closeTimeout = time.Second

// Close sends what is left, as long as ctx lasts, but not for long.
func (t *Tracer) Close(ctx context.Context) error {
	if t == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	return t.provider.Shutdown(ctx)
}

// exporter logs what goes wrong. The library would tell the whole process.
type exporter struct {
	sdk.SpanExporter
	log     *zap.Logger
	address string
	limiter *logging.Rarely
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

// Request is one that is traced. A nil Request is one that is not.
type Request struct {
	tracer *Tracer
	ctx    context.Context // with the span, for those below it
	span   trace.Span
}

// Begin begins the span of a request that a client has made, or returns nil where it is not to be traced.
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

// ID is that of the trace, which the log is told. Zero: there is none.
func (r *Request) ID() (id statemachine.TraceID) {
	if r != nil {
		id = statemachine.TraceID(r.span.SpanContext().TraceID())
	}
	return id
}

// Step tells of a part of the request's time.
func (r *Request) Step(name string, from, to time.Time) { r.tracer.recordSpan(r.ctx, name, from, to) }

// Raft tells how long it took until an entry of the log with the request was applied. What all members tell of that entry stands below this step.
func (r *Request) Raft(entry uint64, from, to time.Time) {
	ctx := context.WithValue(r.ctx, spanIDKey{}, raftSpanID(r.ID(), entry))
	r.tracer.recordSpan(ctx, "raft", from, to, attribute.Int64("entry", int64(entry)))
}

// End ends the request's span. err is what the client is told. By OpenTelemetry's conventions only
// what went wrong at the server is its error: a lease that is not there is the client's mistake.
// What the conventions called otherwise before (rpc.system, rpc.grpc.status_code) stays beside the
// new names, for whoever looks for it.
func (r *Request) End(at time.Time, err error) {
	st := status.Convert(err)
	r.span.SetAttributes(attribute.String("rpc.response.status_code", code.Code(st.Code()).String()), attribute.Int64("rpc.grpc.status_code", int64(st.Code())))
	switch st.Code() {
	case grpccodes.Unknown, grpccodes.DeadlineExceeded, grpccodes.Unimplemented, grpccodes.Internal, grpccodes.Unavailable, grpccodes.DataLoss:
		r.span.SetStatus(codes.Error, st.Message())
	}
	r.span.End(trace.WithTimestamp(at))
}

// Entry tells how long an entry of the log took at this member: until the disk had it, and to be applied.
func (t *Tracer) Entry(id statemachine.TraceID, entry uint64, written, durable, committed, applied time.Time) {
	ctx := trace.ContextWithRemoteSpanContext(context.Background(), trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID(id), SpanID: raftSpanID(id, entry), TraceFlags: trace.FlagsSampled, Remote: true,
	}))
	attr := attribute.Int64("entry", int64(entry))
	if !durable.IsZero() {
		t.recordSpan(ctx, "sync", written, durable, attr)
	}
	t.recordSpan(ctx, "apply", committed, applied, attr)
}

func (t *Tracer) recordSpan(ctx context.Context, name string, from, to time.Time, attrs ...attribute.KeyValue) {
	_, span := t.tracer.Start(ctx, name, trace.WithTimestamp(from), trace.WithAttributes(attrs...))
	span.End(trace.WithTimestamp(to))
}

// raftSpanID is the id of the span "raft" for an entry. Every member finds the same.
func raftSpanID(id statemachine.TraceID, entry uint64) (span trace.SpanID) {
	binary.BigEndian.PutUint64(span[:], binary.BigEndian.Uint64(id[8:])^entry)
	if !span.IsValid() {
		span[0] = 1
	}
	return span
}

// metadataCarrier is what a client has sent beside its request.
type metadataCarrier struct{ ctx context.Context }

var _ propagation.TextMapCarrier = metadataCarrier{}

// Get implements propagation.TextMapCarrier.
func (i metadataCarrier) Get(key string) string {
	if v := metadata.ValueFromIncomingContext(i.ctx, key); len(v) > 0 {
		return v[0]
	}
	return ""
}

// Set implements propagation.TextMapCarrier.
func (metadataCarrier) Set(string, string) {}

// Keys implements propagation.TextMapCarrier.
func (metadataCarrier) Keys() []string { return nil }
