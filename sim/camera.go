package sim

import (
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/film"
	"github.com/detcd/detcd/sim/world"
)

// camera films a run. The methods that a run calls do nothing on a nil camera. This file has what
// members do, camerastate.go what they are.
type camera struct {
	run     *Run
	events  []film.Event
	awaited []awaitedEvent
	// All maps are looked up, never ranged.
	stacks  map[stack]string
	writes  map[*seat]film.ID // the last write of the log
	members map[*seat]film.Member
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

func newCamera(r *Run) *camera {
	return &camera{run: r, events: []film.Event{}, everybody: true, stacks: map[stack]string{},
		writes: map[*seat]film.ID{}, members: map[*seat]film.Member{}, owners: map[int64]string{}}
}

// record adds an event. Its text is part of the fingerprint: equal runs also read the same.
func (c *camera) record(e film.Event) film.ID {
	w := c.run.world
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
	c.run.world.Because(uint32(id))
	return id
}

// code is film.Event.Code. Functions without a name are left out: compilers differ in what they
// call them.
func (c *camera) code() string {
	var s stack
	n := runtime.Callers(2, s[:])
	if code, known := c.stacks[s]; known {
		return code
	}
	const most = 4
	var names []string
	plain := strings.NewReplacer("[...]", "", "(*", "", ")", "")
	for frames, more := runtime.CallersFrames(slices.Clone(s[:n])), true; more && len(names) < most; {
		var f runtime.Frame
		f, more = frames.Next()
		name := plain.Replace(strings.TrimPrefix(f.Function, module))
		if strings.HasPrefix(name, "node") && !strings.Contains(name, ".func") && !strings.Contains(name, "-") {
			names = append(names, name)
		}
	}
	c.stacks[s] = strings.Join(names, " ")
	return c.stacks[s]
}

// send sends a message between members, as the cause of what it leads to.
func (c *camera) send(by *courier, to port.MemberID, class port.Class, payload []byte) {
	w := c.run.world
	defer w.Because(w.Cause())
	e := film.Event{Kind: film.Message, Who: by.seat.name, To: c.run.nameOf(to), Code: c.code()}
	e.Class, e.Text = describeMessage(payload)
	id := c.cause(e)
	by.Door.Send(to, class, payload)
	sent := &c.events[id-1]
	if sent.Until = film.TimeOf(w.Net().Arrives()); sent.Until == 0 {
		sent.Lost, sent.Until = true, film.TimeOf(w.Now()+c.run.setup.Fair.DelayMost)
	}
}

// describeMessage says what kind of message it is, and what it says.
func describeMessage(payload []byte) (class, text string) {
	m := &raftpb.Message{}
	switch kind := node.MessageKind(payload); {
	case kind == "forward":
		return kind, "please propose: " + entryText(node.LogEntry{Data: node.ForwardedBatch(payload)})
	case kind == "hash":
		return "heartbeat", "let us compare the hashes of our states"
	case kind != "raft" || proto.Unmarshal(payload[1:], m) != nil:
		return kind, node.MessageText(payload)
	}
	class, text = raftClasses[m.GetType()], messageText(m)
	switch t, reads := m.GetType(), len(m.GetContext()) > 0; {
	case t == raftpb.MsgApp && text == "":
		class, text = "commit", fmt.Sprintf("all up to entry %d is committed", m.GetCommit())
	case t == raftpb.MsgHeartbeat && reads:
		class, text = "confirm", "a read waits: do I still lead?"
	case t == raftpb.MsgHeartbeat:
		class, text = "heartbeat", "I am here, and I lead"
	case t == raftpb.MsgHeartbeatResp && reads:
		class, text = "yes", "you still lead"
	case t == raftpb.MsgHeartbeatResp:
		class, text = "heartbeat", "I hear you"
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
	entry := newAppliedEntry(e)
	if n := len(entry.requests); n > 2 {
		return fmt.Sprintf("%v, and %d more requests", told{entry.requests[0]}, n-1)
	}
	return entry.String()
}

func (c *camera) writing(s *seat, first, last uint64, durable bool) {
	if c == nil {
		return
	}
	e, entries := film.Event{Kind: film.Disk, Who: s.name, Code: c.code()}, entriesText(first, last)
	if !durable {
		e.Class, e.Text = "write", "writes "+entries+" to its disk"
		c.writes[s] = c.record(e)
		return
	}
	e.Class, e.Text = "synced", "has synced "+entries
	c.run.world.Because(uint32(c.writes[s]))
	c.cause(e)
}

func (c *camera) applies(s *seat, e node.LogEntry) {
	if c != nil {
		text := fmt.Sprintf("applies entry %d: %s", e.Index, entryText(e))
		c.record(film.Event{Kind: film.Apply, Who: s.name, Text: text, Code: c.code()})
		c.anyLease = true
	}
}

func (c *camera) becomes(s *seat, now node.Standing) {
	if c == nil {
		return
	}
	text := fmt.Sprintf("is %v in term %d", now.Role, now.Term)
	if now.Role != node.Leader && now.Leader != 0 {
		text = fmt.Sprintf("follows %s in term %d", c.run.nameOf(now.Leader), now.Term)
	}
	c.cause(film.Event{Kind: film.Role, Class: now.Role.String(), Who: s.name, Text: text, Code: c.code()})
	c.anyLease = true
}

// notice films what befalls a member.
func (c *camera) notice(s *seat, class, format string, args ...any) {
	if c != nil {
		text := c.run.named(fmt.Sprintf(format, args...))
		c.cause(film.Event{Kind: film.Notice, Class: class, Who: s.name, Text: text, Code: c.code()})
		c.everybody = true
	}
}
