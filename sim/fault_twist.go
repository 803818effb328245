package sim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/statemachine/format"
)

// At the end of some runs the memory of a minority fails: they take a value that is written for another one, after all checksums were looked at. So their states are wrong, and nothing on their disks shows it.
// The members must find out by themselves within a bound, name those who are wrong and no others, and go on without them.

// pickComparison has members compare their states in some runs only: the questions would shift what happens in the others.
func (c *Setup) pickComparison() {
	c.Node.CompareInterval = time.Hour
	if s := prng.New(c.Seed, "comparison"); s.Permille(400) {
		c.Node.CompareInterval = s.Duration(100*time.Millisecond, 5*time.Second)
		if h := prng.New(c.Seed, "comparison of the history"); h.Permille(500) {
			c.Node.CompareHistory = h.Duration(100*time.Millisecond, 5*time.Second)
		}
	}
}

// twists does all that. It says whether it has come to it: then members are missing, and the run is over.
func (r *Run) twists() bool {
	chance := r.world.Stream("twists")
	if r.failure != nil || r.setup.Node.CompareInterval == time.Hour || !chance.Permille(700) || !r.settles() {
		return false
	}
	healthy := slices.DeleteFunc(r.present(), func(s *seat) bool { return s.learns })
	if len(healthy) < 3 || slices.ContainsFunc(healthy, func(s *seat) bool { return s.now == nil || s.now.member.Status().Format < format.Comparison }) {
		return false
	}
	chance.Shuffle(len(healthy), func(i, j int) { healthy[i], healthy[j] = healthy[j], healthy[i] })
	n := 1 + chance.Intn((len(healthy)-1)/2)
	wrong, healthy := healthy[:n], healthy[n:]
	r.mendValues() // those who are wrong may be needed for what is damaged
	for _, s := range wrong {
		r.story.say("the memory of %s is about to fail; no client goes there any more", s.name)
		s.twisted = true
		s.crash(false) // ends the streams of clients
		s.bootSoon()
	}
	if !r.advance(r.world.Now()+agreeWithin, r.agreed) || !r.settles() || slices.Contains(wrong, r.leader()) { // a leader is told nothing that it could mishear
		for _, s := range wrong {
			s.twisted = false
		}
		return r.failure != nil
	}
	for _, s := range wrong {
		s.twistedAt = r.checks.next
	}
	within := 3*r.setup.Node.CompareInterval + 10*r.electionTimeout() + 10*time.Second
	named := func() bool {
		return !slices.ContainsFunc(wrong, func(s *seat) bool { return !s.named })
	}
	twist := func() bool {
		written := false
		r.quiet = false
		r.audit(healthy[0], func() { written = true })
		r.advance(r.world.Now()+serveWithin, func() bool { return written })
		r.quiet = true
		return r.advance(r.world.Now()+within, named)
	}
	// A client that makes room may delete the wrong value before states are compared. Then they
	// are equal again, and must be twisted anew.
	if !twist() && r.failure == nil && !healthy[0].hasAudit() {
		twist()
	}
	if !named() && r.failure == nil {
		r.fail(&Failure{Promise: "corruption of a minority is named", Story: fmt.Sprintf("%v after the states of %d members went wrong, one of them still takes part", within, n)})
	}
	r.counts.Twisted += uint64(n)
	r.recovers("after the states of a minority went wrong")
	return true
}

// hasAudit says whether the seat's member has the key that audits write.
func (s *seat) hasAudit() bool {
	v := s.now.member.AcquireView()
	defer v.Release()
	found, err := v.Range(&pb.RangeRequest{Key: []byte(auditKey), KeysOnly: true})
	return err == nil && found.Len() > 0
}

// mishears is what a member takes a message for whose memory fails: what audits write has another letter.
func (s *seat) mishears(payload []byte) []byte {
	if s.twistedAt == 0 {
		return payload
	}
	at := bytes.Index(payload, []byte("audit "))
	if at < 0 || node.MessageKind(payload) != "raft" {
		return payload
	}
	payload = bytes.Clone(payload) // others may have the same bytes
	payload[at] ^= 1
	return payload
}

// isNamed says whether a member ends as its state is wrong, and sees to it that it stays away.
func (r *resident) isNamed(err error) bool {
	s := r.seat
	if !errors.Is(err, node.ErrDiffers) || s.twistedAt == 0 {
		return false
	}
	s.named, s.absent = true, true
	s.run.world.After(0, faultKind, func() {
		if s.now == r {
			s.crash(false)
		}
	})
	return true
}
