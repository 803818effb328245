package stage

import (
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/film"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/story"
	"github.com/detcd/detcd/sim/world"
)

// camera films a run. This file has what
// members do, camerastate.go what they are.
type camera struct {
	run     *scenario.Run
	events  []film.Event
	awaited []awaitedEvent
	// All maps are looked up, never ranged.
	stacks  map[stack]string
	writes  map[*cluster.Seat]film.ID // the last write of the log
	members map[*cluster.Seat]film.Member
	owners  map[int64]string // of leases
	leases  []film.Lease
	// everybody and anyLease say what may have changed in this event, beside the member that acts.
	everybody, anyLease bool
}

type awaitedEvent struct {
	fits func(*film.Event) bool
	done func()
}

// stack is the innermost calls that are under way.
type stack [24]uintptr

func newCamera(r *scenario.Run) *camera {
	c := &camera{run: r, events: []film.Event{}, everybody: true, stacks: map[stack]string{},
		writes: map[*cluster.Seat]film.ID{}, members: map[*cluster.Seat]film.Member{}, owners: map[int64]string{}}
	r.On.Sending.Add(c.send)
	r.On.Writing.Add(c.writing)
	r.On.Committed.Add(c.applies)
	r.On.RoleChanged.Add(c.becomes)
	r.On.Refused.Add(func(s *cluster.Seat, err error) {
		why, _, _ := strings.Cut(err.Error(), " (WAL in ") // what follows is about files, which a visitor lacks
		c.notice(s, "stop", "refuses to start: %s", why)
	})
	r.On.Failed.Add(func(p *cluster.Process, err error) { c.notice(p.Seat, "stop", "stops: %v", err) })
	r.On.Installed.Add(func(p *cluster.Process, s node.StateMark) {
		c.notice(p.Seat, "snapshot", "installs the leader's snapshot at index %d", s.Index)
	})
	r.On.Damaged.Add(func(p *cluster.Process, file string, _ int64, mended bool) {
		if mended {
			c.notice(p.Seat, "mended", "has repaired the file from memory. No data was lost")
		} else {
			c.notice(p.Seat, "damage", "detects a checksum mismatch in %s, and starts a repair", file)
		}
	})
	return c
}

// record adds an event. Its text is part of the fingerprint: equal runs also read the same.
func (c *camera) record(e film.Event) film.ID {
	w := c.run.World
	e.At, e.Step, e.Cause = film.TimeOf(w.Now()), w.Count(), film.ID(w.Cause())
	w.Note(world.Judged, 0, uint64(e.Cause), xxhash.Sum64String(e.Text))
	c.events = append(c.events, e)
	c.awaited = slices.DeleteFunc(c.awaited, func(a awaitedEvent) bool {
		fits := a.fits(&c.events[len(c.events)-1])
		if fits {
			a.done()
		}
		return fits
	})
	return film.ID(len(c.events))
}

// cause records an event that the rest of the simulator's event follows from.
func (c *camera) cause(e film.Event) film.ID {
	id := c.record(e)
	c.run.World.Because(uint32(id))
	return id
}

// code is film.Event.Code. Functions without a name are left out: compilers differ in what they
// call them. So are the layers of SendEncoded, which only pass a message on.
func (c *camera) code() string {
	var s stack
	n := runtime.Callers(2, s[:])
	if code, known := c.stacks[s]; known {
		return code
	}
	const most, module = 4, "github.com/detcd/detcd/"
	var names []string
	plain := strings.NewReplacer("[...]", "", "(*", "", ")", "")
	for frames, more := runtime.CallersFrames(slices.Clone(s[:n])), true; more && len(names) < most; {
		var f runtime.Frame
		f, more = frames.Next()
		name := plain.Replace(strings.TrimPrefix(f.Function, module))
		unnamed := strings.Contains(name, ".func") || strings.Contains(name, "-")
		if strings.HasPrefix(name, "node") && !unnamed && !strings.HasSuffix(name, ".SendEncoded") {
			names = append(names, name)
		}
	}
	c.stacks[s] = strings.Join(names, " ")
	return c.stacks[s]
}

// send sends a message between members, as the cause of what it leads to.
func (c *camera) send(m cluster.Message) (kept bool) {
	w := c.run.World
	defer w.Because(w.Cause())
	e := film.Event{Kind: film.Message, Who: m.From.Seat.Name, To: c.run.NameOf(m.To), Code: c.code()}
	e.Class, e.Text = describeMessage(m.Payload)
	id := c.cause(e)
	m.Send()
	sent := &c.events[id-1]
	if sent.Until = film.TimeOf(w.Net().Arrives()); sent.Until == 0 {
		sent.Lost, sent.Until = true, film.TimeOf(w.Now()+c.run.Setup.Fair.DelayMost)
	}
	return true
}

// describeMessage says what kind of message it is, and what it says.
func describeMessage(payload []byte) (class, text string) {
	m := &raftpb.Message{}
	switch kind := node.MessageKind(payload); {
	case kind == "forward":
		return kind, "forwarded proposal: " + entryText(node.LogEntry{Data: node.ForwardedBatch(payload)})
	case kind == "hash":
		return "heartbeat", "state hash check"
	case kind != "raft" || proto.Unmarshal(payload[1:], m) != nil:
		return kind, node.MessageText(payload)
	}
	class, text = raftClasses[m.GetType()], story.MessageText(m)
	switch t, reads := m.GetType(), len(m.GetContext()) > 0; {
	case t == raftpb.MsgApp && text == "":
		class, text = "commit", fmt.Sprintf("commit index is %d", m.GetCommit())
	case t == raftpb.MsgHeartbeat && reads:
		class, text = "confirm", "leadership check for a linearizable read"
	case t == raftpb.MsgHeartbeat:
		class, text = "heartbeat", "heartbeat"
	case t == raftpb.MsgHeartbeatResp && reads:
		class, text = "yes", "leadership confirmed"
	case t == raftpb.MsgHeartbeatResp:
		class, text = "heartbeat", "heartbeat response"
	case m.GetReject():
		class = "no"
	}
	return class, fmt.Sprintf("%s (term %d)", text, m.GetTerm())
}

var raftClasses = map[raftpb.MessageType]string{
	raftpb.MsgApp: "append", raftpb.MsgAppResp: "ack", raftpb.MsgTimeoutNow: "handover",
	raftpb.MsgPreVote: "pre-vote", raftpb.MsgPreVoteResp: "yes", raftpb.MsgVote: "vote",
	raftpb.MsgVoteResp: "yes", raftpb.MsgReadIndex: "read", raftpb.MsgReadIndexResp: "index",
}

// entryText tells an entry in one short line.
func entryText(e node.LogEntry) string {
	entry := story.NewEntry(e)
	if n := len(entry.Requests); n > 2 {
		return fmt.Sprintf("%v, and %d more requests", story.Text{Message: entry.Requests[0]}, n-1)
	}
	return entry.String()
}

func (c *camera) writing(p *cluster.Process, first, last uint64, durable bool) {
	s := p.Seat
	e, entries := film.Event{Kind: film.Disk, Who: s.Name, Code: c.code()}, story.EntriesText(first, last)
	if !durable {
		e.Class, e.Text = "write", "writes "+entries+" to its WAL"
		c.writes[s] = c.record(e)
		return
	}
	e.Class, e.Text = "synced", "has synced "+entries
	c.run.World.Because(uint32(c.writes[s]))
	c.cause(e)
}

func (c *camera) applies(p *cluster.Process, e node.LogEntry) {
	s := p.Seat
	text := fmt.Sprintf("applies entry %d: %s", e.Index, entryText(e))
	c.record(film.Event{Kind: film.Apply, Who: s.Name, Text: text, Code: c.code()})
	c.anyLease = true
}

func (c *camera) becomes(p *cluster.Process, now node.Standing) {
	s := p.Seat
	text := fmt.Sprintf("is %v in term %d", now.Role, now.Term)
	if now.Role != node.Leader && now.Leader != 0 {
		text = fmt.Sprintf("follows %s in term %d", c.run.NameOf(now.Leader), now.Term)
	}
	c.cause(film.Event{Kind: film.Role, Class: now.Role.String(), Who: s.Name, Text: text, Code: c.code()})
	c.anyLease = true
}

// notice films what befalls a member.
func (c *camera) notice(s *cluster.Seat, class, format string, args ...any) {
	text := c.run.Named(fmt.Sprintf(format, args...))
	c.cause(film.Event{Kind: film.Notice, Class: class, Who: s.Name, Text: text, Code: c.code()})
	c.everybody = true
}
