package services

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/statemachine"
)

// How calls get through the gate of package call. What they wait for is waited for here, in the client's goroutine, and nothing is decided.

// callerOf is who makes the call of a context: whose token it shows, or else whom its certificate names.
func (srv *Server) callerOf(ctx context.Context) call.Caller {
	var secured *credentials.TLSInfo
	if p, ok := peer.FromContext(ctx); ok {
		if info, ok := p.AuthInfo.(credentials.TLSInfo); ok {
			secured = &info
		}
	}
	return srv.caller(headerOf(ctx), secured, addressOf(ctx))
}

// patientCallerOf is callerOf for a call that may wait.
func (srv *Server) patientCallerOf(ctx context.Context) call.Caller {
	who := srv.callerOf(ctx)
	who.Patience = contextPatience{ctx}
	return who
}

// contextPatience is that of a call with a context.
type contextPatience struct{ ctx context.Context }

// Ended implements node.Patience. It looks at the clock: after the process has stood still, the
// member may take a turn before the context's timer has gone off.
func (p contextPatience) Ended() error {
	if at, has := p.ctx.Deadline(); has && !time.Now().Before(at) {
		return call.ErrClientLate
	}
	return patience(p.ctx.Err())
}

// caller is callerOf for a request whose header and connection are known.
func (srv *Server) caller(f fields, secured *credentials.TLSInfo, address string) call.Caller {
	who := call.Caller{RequiresLeader: f.requiresLeader(), Token: f.token(), Address: address}
	if who.Token == "" && srv.config.ClientTLS.ClientCertAuth {
		if name := certified(secured); name != "" {
			who.Caller = statemachine.Caller{User: name, AuthRevision: statemachine.Certified}
		}
	}
	return who
}

// certified is the name in a client's certificate, if one was asked for and is valid.
func certified(secured *credentials.TLSInfo) string {
	if secured == nil || len(secured.State.VerifiedChains) == 0 {
		return ""
	}
	return secured.State.VerifiedChains[0][0].Subject.CommonName
}

// Patient are secrets that know when nobody waits for them any more.
type Patient interface {
	// For returns the same secrets for a request of one client, by its address. Clients take turns there. Once gone is closed, what waits for its turn gives up.
	For(client string, gone <-chan struct{}) call.Secrets
}

// carry makes a call. ctx bounds the wait.
func carry[Req, Resp any](ctx context.Context, srv *Server, u *call.Unary[Req, Resp], r Req) (Resp, error) {
	resp, _, err := carryTimed(ctx, srv, u, r)
	return resp, err
}

// carryTimed is carry, and tells what the call has waited for.
func carryTimed[Req, Resp any](ctx context.Context, srv *Server, u *call.Unary[Req, Resp], r Req) (Resp, waitLog, error) {
	var p call.Pending[Req, Resp]
	var way waitLog
	p.Begin(srv.gate, srv.backend, srv.patientCallerOf(ctx), u, r)
	for need := p.Next(); need.Kind != call.Nothing; need = p.Next() {
		way.begin(need)
		if srv.config.Tracer != nil && need.Kind == call.Propose {
			tracing.Of(ctx).ID().Note(need.Request)
		}
		var got call.Result
		// The client may have gone between two waits.
		if got.Err = ctx.Err(); got.Err == nil && need.Kind != call.Work {
			got = srv.backend.Wait(ctx, need)
			way.end(got.Applied.Index)
		}
		if got.Err != nil {
			got.Err = patience(got.Err)
		}
		if need.Slow {
			if p, ok := srv.gate.Secrets.(Patient); ok {
				got.Secrets = p.For(addressOf(ctx), ctx.Done())
			}
		}
		p.Resume(got)
		if need.Kind == call.Work {
			way.end(0)
		}
	}
	resp, _, err := p.Answer()
	p.Release()
	return resp, way, err
}

// patience tells package call, which knows no contexts, that the client's patience has ended; other errors stay as they are.
func patience(err error) error {
	switch {
	case errors.Is(err, context.Canceled):
		return call.ErrClientGone
	case errors.Is(err, context.DeadlineExceeded):
		return call.ErrClientLate
	}
	return err
}

// starter begins a call that may wait for others in one of the member's turns, and returns how to cancel it.
type starter[Req, Resp any] func(g *call.Gate, m call.Replica, who call.Caller, r Req, done func(Resp, error)) (cancel func())

// await makes a call that may wait long. When ctx ends, what the call has put down is taken away again.
func await[Req, Resp any](ctx context.Context, srv *Server, start starter[Req, Resp], r Req) (none Resp, _ error) {
	// After an early end Begin does not wait for the answer, and nobody reads it.
	var answer struct {
		resp Resp
		err  error
	}
	who := srv.prove(ctx, srv.patientCallerOf(ctx))
	err := srv.backend.Begin(ctx, func(m call.Replica, done func()) func() {
		return start(srv.gate, m, who, r, func(resp Resp, err error) {
			answer.resp, answer.err = resp, err
			done()
		})
	})
	if err != nil {
		return none, call.ImpatientForOthers(patience(err))
	}
	return answer.resp, answer.err
}

// prove finds whose the caller's token is, for a call that begins in a turn of the member.
func (srv *Server) prove(ctx context.Context, who call.Caller) call.Caller {
	proved, behind := srv.gate.Prove(who, srv.backend, false)
	if behind {
		proved, _ = srv.gate.Prove(who, srv.backend, srv.linearizeBriefly(ctx))
	}
	return proved
}

// atOnce is a call that waits for nobody, and so has nothing to cancel.
func atOnce[Req, Resp any](start func(*call.Gate, call.Replica, call.Caller, Req, func(Resp, error))) starter[Req, Resp] {
	return func(g *call.Gate, m call.Replica, who call.Caller, r Req, done func(Resp, error)) func() {
		start(g, m, who, r, done)
		return nil
	}
}
