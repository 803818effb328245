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
	spans    trace.Tracer
}

// complaintPause is the least time between two lines about spans that could not be sent.
const complaintPause = 10 * time.Second

// New returns a tracer. It does not wait for the collector, which may come later.
func New(c Config) (*Tracer, error) {
	client, err := otlptracegrpc.New(context.Background(), otlptracegrpc.WithInsecure(), otlptracegrpc.WithEndpoint(c.Address))
	if err != nil {
		return nil, err
	}
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	who := []attribute.KeyValue{attribute.String("service.name", c.Service)}
	if c.Instance != "" {
		who = append(who, attribute.String("service.instance.id", c.Instance))
	}
	provider := sdk.NewTracerProvider(
		sdk.WithBatcher(&exporter{SpanExporter: client, log: c.Logger, address: c.Address, rare: logging.NewRarely(complaintPause)}),
		sdk.WithResource(resource.NewSchemaless(who...)),
		sdk.WithSampler(sdk.ParentBased(sdk.TraceIDRatioBased(float64(c.PerMillion)/1e6))),
		sdk.WithIDGenerator(ids{}),
	)
	return &Tracer{provider: provider, spans: provider.Tracer("github.com/detcd/detcd")}, nil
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
	rare    *logging.Rarely
}

// ExportSpans implements sdk.SpanExporter.
func (e *exporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	err := e.SpanExporter.ExportSpans(ctx, spans)
	if err != nil {
		if _, ok := e.rare.Allow(""); ok {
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
	from := propagation.TraceContext{}.Extract(ctx, incoming{ctx})
	below, span := t.spans.Start(from, method, trace.WithTimestamp(start), trace.WithSpanKind(trace.SpanKindServer),
		trace.WithAttributes(attribute.String("rpc.system.name", "grpc"), attribute.String("rpc.method", method), attribute.String("rpc.system", "grpc")))
	if !span.SpanContext().IsSampled() {
		return nil
	}
	return &Request{tracer: t, ctx: below, span: span}
}

// ID is that of the trace, which the log is told. Zero: there is none.
func (r *Request) ID() (id statemachine.TraceID) {
	if r != nil {
		id = statemachine.TraceID(r.span.SpanContext().TraceID())
	}
	return id
}

// Step tells of a part of the request's time.
func (r *Request) Step(name string, from, to time.Time) { r.tracer.step(r.ctx, name, from, to) }

// Raft tells how long it took until an entry of the log with the request was applied. What all members tell of that entry stands below this step.
func (r *Request) Raft(entry uint64, from, to time.Time) {
	wished := context.WithValue(r.ctx, wishedID{}, raftSpan(r.ID(), entry))
	r.tracer.step(wished, "raft", from, to, attribute.Int64("entry", int64(entry)))
}

// End ends the request's span. err is what the client is told. By OpenTelemetry's conventions only
// what went wrong at the server is its error: a lease that is not there is the client's mistake.
// What the conventions called otherwise before (rpc.system, rpc.grpc.status_code) stays beside the
// new names, for whoever looks for it.
func (r *Request) End(at time.Time, err error) {
	told := status.Convert(err)
	r.span.SetAttributes(attribute.String("rpc.response.status_code", code.Code(told.Code()).String()), attribute.Int64("rpc.grpc.status_code", int64(told.Code())))
	switch told.Code() {
	case grpccodes.Unknown, grpccodes.DeadlineExceeded, grpccodes.Unimplemented, grpccodes.Internal, grpccodes.Unavailable, grpccodes.DataLoss:
		r.span.SetStatus(codes.Error, told.Message())
	}
	r.span.End(trace.WithTimestamp(at))
}

// Entry tells how long an entry of the log took at this member: until the disk had it, and to be applied.
func (t *Tracer) Entry(id statemachine.TraceID, entry uint64, written, durable, committed, applied time.Time) {
	ctx := trace.ContextWithRemoteSpanContext(context.Background(), trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID(id), SpanID: raftSpan(id, entry), TraceFlags: trace.FlagsSampled, Remote: true,
	}))
	about := attribute.Int64("entry", int64(entry))
	if !durable.IsZero() {
		t.step(ctx, "sync", written, durable, about)
	}
	t.step(ctx, "apply", committed, applied, about)
}

func (t *Tracer) step(ctx context.Context, name string, from, to time.Time, about ...attribute.KeyValue) {
	_, span := t.spans.Start(ctx, name, trace.WithTimestamp(from), trace.WithAttributes(about...))
	span.End(trace.WithTimestamp(to))
}

// raftSpan is the id of the span "raft" for an entry. Every member finds the same.
func raftSpan(id statemachine.TraceID, entry uint64) (span trace.SpanID) {
	binary.BigEndian.PutUint64(span[:], binary.BigEndian.Uint64(id[8:])^entry)
	if !span.IsValid() {
		span[0] = 1
	}
	return span
}

// incoming is what a client has sent beside its request.
type incoming struct{ ctx context.Context }

var _ propagation.TextMapCarrier = incoming{}

// Get implements propagation.TextMapCarrier.
func (i incoming) Get(key string) string {
	if v := metadata.ValueFromIncomingContext(i.ctx, key); len(v) > 0 {
		return v[0]
	}
	return ""
}

// Set implements propagation.TextMapCarrier.
func (incoming) Set(string, string) {}

// Keys implements propagation.TextMapCarrier.
func (incoming) Keys() []string { return nil }
