package shadow

import (
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

const (
	// silentAfter is how long a member must leave requests unanswered to count as silent.
	silentAfter = time.Second
	// neverRevision starts a watch that gets no events.
	neverRevision = 1 << 62
)

// memberProbe tracks whether one source member has stopped.
type memberProbe struct {
	logentry.SourceMember
	busy bool
	due  port.Instant
	// unanswered is set if no request has succeeded since unansweredSince.
	unanswered      bool
	unansweredSince port.Instant
	// refused is the result of the probe that started at probedAt.
	refused  bool
	probedAt port.Instant
	// attested is set once the operator has declared the member stopped (--stopped). attestedAt is
	// when that was first seen.
	attested   bool
	attestedAt port.Instant
	// stream is an idle watch. An etcd in graceful shutdown refuses connections at once, but renews
	// leases on open streams for many seconds.
	stream port.Feed
}

func (p *proof) member(m logentry.SourceMember) *memberProbe {
	for _, known := range p.members {
		if known.SourceMember == m {
			return known
		}
	}
	probe := &memberProbe{SourceMember: m, due: p.now()}
	p.members = append(p.members, probe)
	return probe
}

// observe polls one member, so that a member that hangs delays no other.
func (p *proof) observe(m *memberProbe) {
	start := p.now()
	if !m.attested && slices.Contains(p.state().Promotion.Attested, m.ID) {
		m.attested = true
		m.attestedAt = start
	}
	if m.busy || start < m.due {
		return
	}
	m.busy = true
	if !m.unanswered {
		m.unanswered = true
		m.unansweredSince = start
	}
	finish := func(refused bool) {
		m.busy = false
		m.due = p.now().Add(p.interval)
		m.refused = refused
		m.probedAt = start
	}
	call(p.client, m.Endpoint, &pb.StatusRequest{}, func(r *pb.StatusResponse, err error) {
		if errors.As(err, new(errDiverged)) {
			p.err = err
		}
		if err != nil {
			p.source.Probe(m.Endpoint, finish)
			return
		}
		m.unanswered = false
		// Without a quorum, only the status still reveals a write.
		if f := p.state(); f.Phase >= logentry.Frozen && r.GetHeader().GetRevision() > f.Final {
			p.err = errUnfrozen
		}
		if m.attested && start.Sub(m.attestedAt) > port.SourceTimeout {
			p.err = errCancel(describeMember(m.SourceMember) + " was declared stopped, but is running")
		}
		if m.stream == nil && !r.GetIsLearner() {
			p.openStream(m)
		}
		finish(false)
	})
}

func (p *proof) openStream(m *memberProbe) {
	m.stream = p.source.Watch(m.Endpoint, neverRevision)
	m.stream.Next(func([]*pb.WatchResponse, error) {
		m.stream.Close()
		m.stream = nil
	})
}

func (p *proof) isSilent(m *memberProbe) bool {
	return m.unanswered && p.now().Sub(m.unansweredSince) >= silentAfter
}

// isDown reports whether a member accepts no new requests, and as of when.
func (p *proof) isDown(m *memberProbe) (port.Instant, bool) {
	if m.attested && p.isSilent(m) {
		return p.now(), true
	}
	return m.probedAt, m.refused
}

// pendingStops describes the members that have not stopped. asOf is the oldest observation of the
// rest.
func (p *proof) pendingStops() (reasons []string, asOf port.Instant) {
	asOf = p.now()
	for _, member := range p.state().Source.Members {
		m := p.member(member)
		switch observedAt, down := p.isDown(m); {
		case down && (m.stream == nil || m.attested):
			asOf = min(asOf, observedAt)
		case down:
			reasons = append(reasons, describeMember(member)+" is shutting down")
		case p.isSilent(m):
			reasons = append(reasons, describeMember(member)+" neither answers nor refuses connections (if it is "+
				"stopped, repeat the command now with --stopped="+m.Name+")")
		default:
			reasons = append(reasons, describeMember(member)+" is running")
		}
	}
	return reasons, asOf
}
