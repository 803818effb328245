package sim

import (
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/statemachine"
)

// Where a cluster has one member only, nobody can send it a value that is damaged on its disk. Then that
// one value is lost, and nothing else: who reads the key is told so, all others are served, writes go
// on, and a put of the key ends it.

// losesValue damages one value of a member that is alone, in most runs that have such a member, and
// holds it to that.
func (r *Run) losesValue() {
	chance := r.world.Stream("lost value")
	if r.failure != nil || len(r.present()) != 1 || !chance.Permille(800) {
		return
	}
	s := r.present()[0]
	lost := s.loseValue(chance)
	if lost == nil {
		return
	}
	r.counts.LostValues++
	c := r.addClient()
	c.at = s
	group, _, _ := strings.Cut(string(lost.Key), "/")
	beside := append(lost.Key[:len(lost.Key):len(lost.Key)], " beside"...)
	read := func(key []byte) proto.Message { return &pb.RangeRequest{Key: key} }
	write := func(key []byte) proto.Message {
		c.audits++
		return &pb.PutRequest{Key: key, Value: fmt.Appendf(nil, "after the loss %d.%d", c.id, c.audits)}
	}
	for _, step := range []struct {
		request proto.Message
		fails   bool
	}{
		{read(lost.Key), true},
		{&pb.RangeRequest{Key: lost.Key, KeysOnly: true}, false},
		{&pb.PutRequest{Key: lost.Key, IgnoreValue: true}, true},
		{write(beside), false},
		{read(beside), false},
		{&pb.RangeRequest{Key: []byte(group + "/"), RangeEnd: []byte(group + "0")}, true},
		{write(lost.Key), false},
		{read(lost.Key), false},
		{&pb.RangeRequest{Key: []byte(group + "/"), RangeEnd: []byte(group + "0")}, false},
	} {
		err := c.insist(step.request, group)
		if r.failure != nil {
			return
		}
		var unread *statemachine.ValueError
		if named := errors.As(err, &unread) && string(unread.Key) == string(lost.Key) && strings.Contains(err.Error(), fmt.Sprintf("%q", lost.Key)); named != step.fails {
			r.fail(&Failure{Promise: "a lost value costs nothing but itself",
				Subject: linearizability.Subject{Ops: []int{len(r.history) - 1}, Clients: []int{c.id}},
				Story:   fmt.Sprintf("the value of %q at revision %d is damaged on the only member's disk. A request is to fail for that: %v. It was answered: %v", lost.Key, lost.ModRevision, step.fails, err)})
			return
		}
	}
	r.mendValues() // older revisions still lack it
}

// loseValue damages the newest value of some key, which it returns; nil: no such value is in the files.
func (s *seat) loseValue(chance *prng.Source) *mvccpb.KeyValue {
	v := s.now.member.AcquireView()
	defer v.Release()
	disk := s.host.Disk("snap")
	pieces := s.pieces(v)
	chance.Shuffle(len(pieces), func(i, j int) { pieces[i], pieces[j] = pieces[j], pieces[i] })
	for _, p := range pieces {
		kv := s.plain(p)
		if kv == nil || kv.Lease != 0 || strings.IndexByte(string(kv.Key), '/') != 1 || isQueueKey(kv.Key) {
			continue
		}
		now, err := v.Range(&pb.RangeRequest{Key: kv.Key, KeysOnly: true})
		if err != nil || now.Count != 1 || now.KeyValue(0).GetModRevision() != kv.ModRevision {
			continue
		}
		s.run.story.say("the value of %q is damaged on the disk of %s, and nobody else has it", kv.Key, s.name)
		s.spoilt = true
		disk.Rot(values.Name(p.File), p.Offset+chance.Between(0, int64(p.Bytes)-1), 1<<chance.Intn(8))
		return kv
	}
	return nil
}

// insist makes a request until it is answered, or refused for a value.
func (c *client) insist(m proto.Message, group string) error {
	r := c.run
	for until := r.world.Now() + serveWithin; r.world.Now() < until; r.advance(r.world.Now()+100*time.Millisecond, nil) {
		over := false
		c.done = func(bool) { over = true }
		op := c.send(m, group)
		r.advance(until, func() bool { return over })
		var unread *statemachine.ValueError
		if o := &r.history[op]; r.failure != nil || o.Response != nil || errors.As(o.Err, &unread) {
			return o.Err
		}
	}
	r.fail(&Failure{Promise: "liveness", Story: fmt.Sprintf("a client of the only member waits for more than %v", serveWithin), Subject: r.waiting()})
	return nil
}
