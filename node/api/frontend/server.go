package frontend

import (
	"cmp"
	"container/list"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/watch"
)

const (
	// requestOverhead lets a slightly oversized request get etcd's own error.
	requestOverhead = 512 << 10
	// After maxNoLeaderTicks election timeouts without a leader, streams that require one end, as
	// in etcd.
	maxNoLeaderTicks = 3
)

// etcd's defaults, and its minimum.
const (
	defaultHeartbeatInterval = 100 * time.Millisecond
	defaultElectionTimeout   = time.Second
	defaultProgressInterval  = 10 * time.Minute
	minProgressInterval      = 100 * time.Millisecond
)

// DefaultLargePinned is the default of ServerConfig.LargePinned.
const DefaultLargePinned = time.Minute

// MessageBytes bounds a client's message.
func MessageBytes(l call.Limits) int { return l.MaxRequestBytes + requestOverhead }

// Windows returns the flow control windows of a client connection. The initial one is etcd's.
func Windows() http2.Config {
	return http2.Config{InitialWindow: 64 << 10, StreamWindow: 1 << 20, ConnWindow: 4 << 20}
}

// Server is the state that a member's connections share. It is safe for concurrent use.
type Server struct {
	*serve.Runtime
	// Codec encodes all messages, and counts their bytes.
	Codec    *Codec
	handlers []serve.Method // by Method.Index
	// goAwayAt is the earliest port.Instant for the next GOAWAY of a member that merely redirects.
	goAwayAt atomic.Int64

	// The host's lock guards the rest.
	longLived     list.List // the Links of longLivedKinds
	noLeaderTicks int
	phase         phase
	// reconnects counts, by client address, the connections that a full member has closed since the
	// last Tick, and in the interval before.
	reconnects [2]map[string]int
}

// ServerConfig configures a Server. Zero durations select the defaults.
type ServerConfig struct {
	// Admitter is copied, and its Limits.MinLeaseTTL derived from the two durations below.
	Admitter                           call.Admitter
	HeartbeatInterval, ElectionTimeout time.Duration
	Member                             serve.Member
	Host                               serve.Host
	// Permits, Budget and LargePinned are those of serve.Config.
	Permits     int
	Budget      *serve.Budget
	LargePinned time.Duration
	// ProgressInterval is the time between a watch stream's progress notifications.
	ProgressInterval time.Duration
	// Jitter, if not nil, returns a random duration below its argument. It spreads the
	// notifications of streams that started together.
	Jitter func(time.Duration) time.Duration
	// NewPool, if not nil, lets calls reuse memory.
	NewPool func() serve.Pool
}

// NewServer assembles the API server of a member, in production and in every simulation. It is not
// serving yet: see SetServing and Tick.
func NewServer(c ServerConfig) *Server {
	heartbeat := cmp.Or(c.HeartbeatInterval, defaultHeartbeatInterval)
	election := cmp.Or(c.ElectionTimeout, defaultElectionTimeout)
	progress := max(cmp.Or(c.ProgressInterval, defaultProgressInterval), minProgressInterval)
	limits := &c.Admitter.Limits
	limits.MinLeaseTTL = call.MinLeaseTTL(heartbeat, int(election/heartbeat))
	s := &Server{Codec: newCodec(), Runtime: serve.New(serve.Config{
		Admitter: &c.Admitter, Member: c.Member, Host: c.Host, Permits: c.Permits, Budget: c.Budget,
		ElectionTimeout: election, LargePinned: cmp.Or(c.LargePinned, DefaultLargePinned),
		Watch: watch.Options{FragmentBytes: MessageBytes(*limits)},
		ProgressInterval: func() time.Duration {
			if c.Jitter == nil {
				return progress
			}
			return progress + c.Jitter(progress/10)
		},
	})}
	if c.NewPool != nil {
		s.RenewalPool = c.NewPool()
	}
	for _, m := range Methods {
		s.handlers = append(s.handlers, *m.handler)
		if c.NewPool != nil {
			s.handlers[m.Index].JobPool = c.NewPool()
		}
	}
	return s
}

// SetServing sets the status that health checks report, until Stop.
func (s *Server) SetServing(serving bool) {
	s.Host.Lock()
	defer s.Host.Unlock()
	s.Serving.Store(serving && s.phase == running)
	for l := range s.links {
		l.Call.Wake()
	}
}

// Open makes l the transport of a new call, which Begin then starts. The call uses interceptor,
// which is l itself or wraps it.
func (s *Server) Open(l *CallTransport, interceptor serve.Transport, b ByteStream, m *Method, caller call.Caller) {
	l.server = s
	l.stream = b
	l.methodIndex = uint8(m.Index)
	l.buffered = caller.Copies > 0
	l.kind = m.kind
	l.requiresLeader = caller.RequiresLeader && m.LongLived // a lock wait outlasts a lost leader
	l.address = caller.Address
	l.retries = caller.Retries
	if l.kind == watchCall {
		caller.ClientLibrary = libraryOf(b, caller.Retries)
		l.drains = caller.ClientLibrary == call.GoLibrary
	}
	caller.CrossesGaps = m.LongLived && b.Field(inspectpb.MetadataCrossGaps) != ""
	caller.AcceptsStale = l.kind == snapshotCall && b.Field(inspectpb.MetadataAcceptStale) != ""
	l.cameBack = l.kind == keepAliveCall && s.Member.Status().Health.Wait != 0
	caller.Retries = caller.Retries && m.Unary || l.resumable() // clientv3 retries no other stream
	redirect := m.LongLived && l.shouldRedirect(s.Member.Status().Health) && s.expectsRecovery()
	if redirect {
		// "No leader" would end the watches of a client that was just redirected.
		caller.RequiresLeader = false
		l.redirected = true
	}
	s.Runtime.Open(&l.Call, &s.handlers[m.Index], caller, interceptor)
	b.Own(&l.Call)
	if l.kind != finiteCall {
		s.Host.Lock()
		l.element = s.longLived.PushBack(l)
		l.follow(s.phase)
		if redirect {
			s.redirect(l)
		}
		s.Host.Unlock()
	}
}

// libraryOf identifies a client's library. A program that sets its own stream interceptor removes
// clientv3's header, so any Go client may be that.
func libraryOf(b ByteStream, isClientv3 bool) call.ClientLibrary {
	agent := cmp.Or(b.Field(inspectpb.MetadataClientAgent), b.Field("user-agent"))
	switch {
	case isClientv3 || strings.Contains(agent, "grpc-go/"):
		return call.GoLibrary
	case strings.Contains(agent, "grpc-python"):
		return call.PythonLibrary
	}
	return call.OtherLibrary
}

// expectsRecovery reports whether the member has been without a leader for less than
// maxNoLeaderTicks.
func (s *Server) expectsRecovery() bool {
	s.Host.Lock()
	defer s.Host.Unlock()
	return s.noLeaderTicks < maxNoLeaderTicks
}

// Caller identifies the caller from a request's header. The token is in etcd's metadata field, or
// in HTTP's authorization field, with or without "Bearer".
func Caller(b ByteStream, address string) call.Caller {
	caller := call.Caller{
		Address: address, Token: b.Field(rpctypes.TokenFieldNameGRPC), Copies: b.Copies(),
		RequiresLeader: b.Field(rpctypes.MetadataRequireLeaderKey) == rpctypes.MetadataHasLeader,
		// clientv3 adds this header in the interceptor that retries.
		Retries: b.Field(rpctypes.MetadataClientAPIVersionKey) != "",
	}
	if caller.Token == "" {
		caller.Token = b.Field(rpctypes.TokenFieldNameSwagger)
		if scheme, token, ok := strings.Cut(caller.Token, " "); ok && strings.EqualFold(scheme, "Bearer") {
			caller.Token = token
		}
	}
	return caller
}
