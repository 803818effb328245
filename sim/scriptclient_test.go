package sim

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/world"
)

// fill has clients put many keys, and holds what that costs to its bounds.
func (c command) fill() {
	count, clients := int(c.number(1)), c.numberOption("clients", 1)
	value, before := bytes.Repeat([]byte{'v'}, int(c.number(2))), c.r.World.Counts
	begun, answered := 0, 0
	var next func()
	next = func() {
		if begun == count {
			return
		}
		put := &pb.PutRequest{Key: fmt.Appendf(nil, "filled%d", begun), Value: value}
		begun++
		c.sendQuietly(put, func(int) {
			answered++
			next()
		})
	}
	for range clients {
		next()
	}
	c.until("all puts are answered", func() bool { return answered == count })
	c.bound(before, count)
}

// bound has the story fail where one of so many puts has cost more than the command allows. The bounds are no part of what -rewrite writes anew.
func (c command) bound(before world.Counts, puts int) {
	now := c.r.World.Counts
	for _, kind := range []struct {
		name, unit string
		sum        uint64
	}{
		{"messages", "messages", now.Messages - before.Messages}, {"sent", "bytes sent", now.BytesSent - before.BytesSent},
		{"syncs", "syncs", now.Syncs - before.Syncs}, {"written", "bytes written", now.BytesWritten - before.BytesWritten},
	} {
		most, is := c.option(kind.name)
		if !is {
			continue
		}
		each := float64(kind.sum) / float64(puts)
		c.t.Logf("fill %s: a put costs %.3f %s", strings.Join(c.words, " "), each, kind.unit)
		if bound, err := strconv.ParseFloat(most, 64); err != nil || each > bound {
			c.t.Errorf("fill %s: a put costs %.3f %s, and at most %s are allowed", strings.Join(c.words, " "), each, kind.unit, most)
		}
	}
}

// request is what a command asks for.
func (c command) request() proto.Message {
	switch key := []byte(c.word(1)); c.name {
	case "add":
		url := fmt.Sprintf("http://new%d.simulated:2380", len(c.r.Replicas))
		return &pb.MemberAddRequest{PeerURLs: []string{url}, IsLearner: c.word(1) == "learner"}
	case "promote":
		return &pb.MemberPromoteRequest{ID: uint64(c.replica(1).Peer.ID)}
	case "remove":
		return &pb.MemberRemoveRequest{ID: uint64(c.replica(1).Peer.ID)}
	case "move":
		return &pb.MoveLeaderRequest{TargetID: uint64(c.replica(1).Peer.ID)}
	case "downgrade":
		if c.word(1) == "cancel" {
			return &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL}
		}
		return &pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: c.word(1)}
	case "user":
		return &pb.AuthUserAddRequest{Name: c.word(1), Options: &authpb.UserAddOptions{NoPassword: true}}
	case "put":
		r := &pb.PutRequest{Key: key, Value: []byte(c.word(2))}
		if name, is := c.option("lease"); is {
			r.Lease = c.actor(name).session.Lease.ID
		}
		return r
	case "get", "peek":
		return &pb.RangeRequest{Key: key, Serializable: c.name == "peek"}
	case "compact":
		return &pb.CompactionRequest{Revision: c.number(1)}
	}
	c.t.Fatalf("unknown request %s", c.name)
	return nil
}

// send sends a request to the member that the first word names, and tells of the answer when it comes. answered says whether it has.
func (c command) send(r proto.Message) (answered func() bool) {
	come, text := false, c.name+" "+strings.Join(c.words, " ")
	tell := func(outcome string) {
		come = true
		c.say("%s: %s", text, c.r.Named(outcome))
	}
	switch c.name {
	case "add", "promote", "remove", "move", "downgrade": // which the history has no place for
		conn := &client.Connection{Run: c.r.Clients, Rand: c.r.World.Stream("script"), At: c.replica(0)}
		conn.Invoke(c.r.Setup.Timeout, r, func(p client.Reply) {
			if _, ok := p.Value.(proto.Message); ok {
				tell("ok")
			} else {
				tell(client.OutcomeText(p))
			}
		})
	default:
		c.sendQuietly(r, func(op int) { tell(outcome(&c.r.Clients.History[op])) })
	}
	return func() bool { return come }
}

// sendQuietly sends a request by a client of the member's that has nothing else under way.
func (c command) sendQuietly(r proto.Message, done func(op int)) {
	x := c.replica(0)
	var with *client.Client
	for _, cl := range c.clients {
		if cl.At == x && cl.Op < 0 {
			with = cl
		}
	}
	if with == nil {
		with = c.r.Clients.Add()
		with.At = x
		with.Retries = false
		c.script.clients = append(c.script.clients, with)
	}
	op := 0
	with.Done = func(bool) { done(op) }
	op = with.Send(r)
}

// outcome says what came of a request.
func outcome(o *observed.Operation) string {
	switch {
	case o.Outcome == observed.Succeeded:
		return story.Text{Message: o.Response}.String()
	case o.Outcome == observed.Rejected:
		return fmt.Sprintf("refused: %v", o.Err)
	case o.Err == nil:
		return "no answer: nobody knows what came of it"
	}
	return fmt.Sprintf("%v: nobody knows what came of it", o.Err)
}

func (s *script) actor(name string) *named {
	s.t.Helper()
	if s.actors[name] == nil {
		s.t.Fatalf("there is nobody called %s", name)
	}
	return s.actors[name]
}

// act carries out a command of a client that has a name.
func (c command) act() {
	name := c.word(0)
	switch c.name {
	case "watch":
		c.watch(name)
	case "resume":
		w := c.actor(name).watcher
		w.At = c.replica(1)
		goOn(w)
		c.until("the watch stands", w.Stream.Settled)
	case "lease":
		c.lease(name)
	case "abandon":
		c.actor(name).session.Abandon()
	case "renew":
		s, over := c.actor(name).session, false
		s.Calls.At = c.replica(1)
		s.RenewOnce(s.Lease, func(a *leases.TTLCall) {
			over = true
			c.say("%s's renewal is %v, with %d s", name, a.Outcome, a.TTL)
		})
		c.until("there is an answer", func() bool { return over })
	case "look":
		c.look(name)
	case "lock":
		c.lock(name)
	case "unlock":
		c.unlock(name)
	}
}

// watch begins a watch of one key.
func (c command) watch(name string) {
	s := c.replica(1)
	w := &client.Watcher{Connection: client.Connection{Run: c.r.Clients, ID: client.WatcherIDs + len(c.r.Clients.Watchers), Rand: c.r.World.Stream("watcher " + name), At: s},
		Packs: c.r.World.Stream("packs " + name)}
	c.r.Clients.Watchers = append(c.r.Clients.Watchers, w)
	c.actors[name] = &named{watcher: w}
	r := &pb.WatchCreateRequest{Key: []byte(c.word(2)), StartRevision: c.numberOption("start", 0)}
	w.Stream = client.NewWatchStream(w)
	w.Create(r, nil)
	c.until("the watch stands", w.Stream.Settled)
}

// goOn has a watcher begin where it was, on a stream of its own.
func goOn(w *client.Watcher) {
	old := w.Stream
	old.Close()
	w.Stream = client.NewWatchStream(w)
	for _, rec := range old.Records {
		rec.Live = false
		if !old.Ended[rec] {
			r := proto.CloneOf(rec.Request)
			r.StartRevision = rec.NextRevision()
			w.Create(r, rec)
		}
	}
}

// reconnect has the watchers go on whose member has ended.
func (s *script) reconnect() {
	for _, w := range s.r.Clients.Watchers {
		if !w.Stream.IsLive() {
			s.until("somebody lives", func() bool { return w.At.Process != nil })
			goOn(w)
		}
	}
}

func (c command) lease(name string) {
	x := c.replica(1)
	s := c.r.Clients.AddSession(name, client.SessionIDs+len(c.r.Clients.Sessions))
	s.Client.At, s.Calls.At, c.actors[name] = x, x, &named{session: s}
	over := false
	s.Grant(&pb.LeaseGrantRequest{ID: int64(100 + len(c.r.Clients.Sessions)), TTL: c.number(2)}, func(ok bool) {
		over = true
		c.say("%s's lease is granted: %v", name, ok)
	})
	c.until("the lease is granted", func() bool { return over })
}

func (c command) look(name string) {
	s := c.actor(name).session
	if len(c.words) > 1 {
		s.Calls.At = c.replica(1)
	}
	before := len(s.Lease.TimeToLives)
	s.TimeToLive()
	c.until("there is an answer", func() bool { return len(s.Lease.TimeToLives) > before })
	l := s.Lease.TimeToLives[before]
	if l.Outcome == observed.Rejected {
		c.say("%s's lease is gone", name)
		return
	}
	c.say("%s's lease has %d of %d s left", name, l.Remaining, l.TTL)
}

// lock asks for the lock, and tells when it is there.
func (c command) lock(name string) {
	a, r := c.actor(name), c.r
	rec := &locks.Record{Client: a.session.Client.ID, Name: client.LockName, Lease: a.session.Lease, Call: r.Stamp(),
		Return: observed.Never, Until: leases.Forever}
	r.Clients.Locks, a.lock = append(r.Clients.Locks, rec), rec
	a.session.Calls.Invoke(r.Setup.Timeout*6, &v3lockpb.LockRequest{Name: rec.Name, Lease: rec.Lease.ID}, func(p client.Reply) {
		resp, ok := p.Value.(*v3lockpb.LockResponse)
		if !ok {
			c.say("%s did not get the lock: %v", name, p.Value)
			return
		}
		rec.Outcome, rec.Key, rec.From, rec.Return = observed.Succeeded, resp.GetKey(), r.Now(), r.Stamp()
		c.say("%s has the lock", name)
	})
}

func (c command) unlock(name string) {
	a, r, over := c.actor(name), c.r, false
	a.lock.Until = r.Now()
	a.session.Calls.Invoke(r.Setup.Timeout, &v3lockpb.UnlockRequest{Key: a.lock.Key}, func(client.Reply) { over = true })
	c.until("the lock is given up", func() bool { return over })
	c.say("%s gives the lock up", name)
}
