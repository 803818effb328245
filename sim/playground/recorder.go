package playground

import (
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/playground/recording"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/world"
)

// recorder records a run as a recording. This file records the members' actions, and
// recorderstate.go their states.
type recorder struct {
	run     *scenario.Run
	events  []recording.Event
	waiters []eventWaiter
	// All maps are looked up, never ranged.
	codeByStack map[stack]string
	lastWrites  map[*cluster.Replica]recording.ID // the last WAL write
	members     map[*cluster.Replica]recording.Member
	leaseOwners map[int64]string // by lease id
	leases      []recording.Lease
	// allDirty and leasesDirty report that any member, or any lease, may have changed in this
	// event.
	allDirty, leasesDirty bool
}

type eventWaiter struct {
	match func(*recording.Event) bool
	done  func()
}

// stack is the innermost frames of a call stack.
type stack [24]uintptr

func newRecorder(r *scenario.Run) *recorder {
	rec := &recorder{run: r, events: []recording.Event{}, allDirty: true, codeByStack: map[stack]string{},
		lastWrites: map[*cluster.Replica]recording.ID{}, members: map[*cluster.Replica]recording.Member{}, leaseOwners: map[int64]string{}}
	r.On.Sending.Add(rec.onSend)
	r.On.Writing.Add(rec.onWrite)
	r.On.Committed.Add(rec.onApply)
	r.On.RoleChanged.Add(rec.onRoleChange)
	r.On.Refused.Add(func(s *cluster.Replica, err error) {
		// The rest of the error is about files, which the playground's users cannot see.
		reason, _, _ := strings.Cut(err.Error(), " (WAL in ")
		rec.recordNotice(s, "stop", "refuses to start: %s", reason)
	})
	r.On.Failed.Add(func(p *cluster.Process, err error) { rec.recordNotice(p.Replica, "stop", "stops: %v", err) })
	r.On.Installed.Add(func(p *cluster.Process, s core.IndexedHash) {
		rec.recordNotice(p.Replica, "snapshot", "installs the leader's snapshot at index %d",
			s.Index)
	})
	r.On.Damaged.Add(func(p *cluster.Process, file string, _ int64, repaired bool) {
		if repaired {
			rec.recordNotice(p.Replica, "mended", "has repaired the file from memory. No data was lost")
		} else {
			rec.recordNotice(p.Replica, "damage", "detects a checksum mismatch in %s, and starts a repair", file)
		}
	})
	return rec
}

// record adds an event. Its text enters the fingerprint, so equal runs have equal texts.
func (r *recorder) record(e recording.Event) recording.ID {
	w := r.run.World
	e.At, e.Step, e.Cause = recording.TimeOf(w.Now()), w.Count(), recording.ID(w.Cause())
	w.Note(world.Judged, 0, uint64(e.Cause), xxhash.Sum64String(e.Text))
	r.events = append(r.events, e)
	r.waiters = slices.DeleteFunc(r.waiters, func(waiter eventWaiter) bool {
		matched := waiter.match(&r.events[len(r.events)-1])
		if matched {
			waiter.done()
		}
		return matched
	})
	return recording.ID(len(r.events))
}

// recordCause records e as the cause of the rest of the simulator's current event.
func (r *recorder) recordCause(e recording.Event) recording.ID {
	id := r.record(e)
	r.run.World.SetCause(uint32(id))
	return id
}

// callerNames returns recording.Event.Code. It omits anonymous functions, whose names differ
// between compilers, and the SendEncoded wrappers.
func (r *recorder) callerNames() string {
	var s stack
	n := runtime.Callers(2, s[:])
	if code, known := r.codeByStack[s]; known {
		return code
	}
	const maxNames, module = 4, "github.com/detcd/detcd/"
	var names []string
	simplifier := strings.NewReplacer("[...]", "", "(*", "", ")", "")
	for frames, more := runtime.CallersFrames(slices.Clone(s[:n])), true; more && len(names) < maxNames; {
		var f runtime.Frame
		f, more = frames.Next()
		name := simplifier.Replace(strings.TrimPrefix(f.Function, module))
		anonymous := strings.Contains(name, ".func") || strings.Contains(name, "-")
		if strings.HasPrefix(name, "node") && !anonymous && !strings.HasSuffix(name, ".SendEncoded") {
			names = append(names, name)
		}
	}
	r.codeByStack[s] = strings.Join(names, " ")
	return r.codeByStack[s]
}

// onSend sends a peer message, and records it as the cause of its effects.
func (r *recorder) onSend(m cluster.Message) (intercepted bool) {
	w := r.run.World
	defer w.SetCause(w.Cause())
	e := recording.Event{Kind: recording.Message, Who: m.From.Replica.Name, To: r.run.NameOf(m.To), Code: r.callerNames()}
	e.Class, e.Text = describeMessage(m.Payload)
	id := r.recordCause(e)
	m.Send()
	sent := &r.events[id-1]
	sent.Until = recording.TimeOf(w.Net().Arrives())
	if sent.Until == 0 {
		sent.Lost, sent.Until = true, recording.TimeOf(w.Now()+r.run.Setup.Fair.MaxDelay)
	}
	return true
}

// describeMessage returns the class and text of a peer message.
func describeMessage(payload []byte) (class, text string) {
	m := &raftpb.Message{}
	switch kind := wire.MessageKind(payload); {
	case kind == "forward":
		return kind, "forwarded proposal: " + entryText(core.LogEntry{Data: request.ForwardedBatch(payload)})
	case kind == "hash":
		return "heartbeat", "state hash check"
	case kind != "raft" || proto.Unmarshal(payload[1:], m) != nil:
		return kind, node.MessageText(payload)
	}
	class, text = raftClasses[m.GetType()], story.MessageText(m)
	switch t, forRead := m.GetType(), len(m.GetContext()) > 0; {
	case t == raftpb.MsgApp && text == "":
		class, text = "commit", fmt.Sprintf("commit index is %d", m.GetCommit())
	case t == raftpb.MsgHeartbeat && forRead:
		class, text = "confirm", "leadership check for a linearizable read"
	case t == raftpb.MsgHeartbeat:
		class, text = "heartbeat", "heartbeat"
	case t == raftpb.MsgHeartbeatResp && forRead:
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

// entryText describes an entry in one short line.
func entryText(e core.LogEntry) string {
	entry := story.NewEntry(e)
	if n := len(entry.Requests); n > 2 {
		return fmt.Sprintf("%v, and %d more requests", story.Text{Message: entry.Requests[0]}, n-1)
	}
	return entry.String()
}

func (r *recorder) onWrite(p *cluster.Process, first, last uint64, durable bool) {
	s := p.Replica
	e, entries := recording.Event{Kind: recording.Disk, Who: s.Name, Code: r.callerNames()}, story.EntriesText(first, last)
	if !durable {
		e.Class = "write"
		e.Text = "writes " + entries + " to its WAL"
		r.lastWrites[s] = r.record(e)
		return
	}
	e.Class = "synced"
	e.Text = "has synced " + entries
	r.run.World.SetCause(uint32(r.lastWrites[s]))
	r.recordCause(e)
}

func (r *recorder) onApply(p *cluster.Process, e core.LogEntry) {
	s := p.Replica
	text := fmt.Sprintf("applies entry %d: %s", e.Index, entryText(e))
	r.record(recording.Event{Kind: recording.Apply, Who: s.Name, Text: text, Code: r.callerNames()})
	r.leasesDirty = true
}

func (r *recorder) onRoleChange(p *cluster.Process, standing core.RaftState) {
	s := p.Replica
	text := fmt.Sprintf("is %v in term %d", standing.Role, standing.Term)
	if standing.Role != core.Leader && standing.Leader != 0 {
		text = fmt.Sprintf("follows %s in term %d", r.run.NameOf(standing.Leader), standing.Term)
	}
	r.recordCause(recording.Event{Kind: recording.Role, Class: standing.Role.String(), Who: s.Name, Text: text, Code: r.callerNames()})
	r.leasesDirty = true
}

// recordNotice records a recording.Notice about a member.
func (r *recorder) recordNotice(s *cluster.Replica, class, format string, args ...any) {
	text := r.run.Named(fmt.Sprintf(format, args...))
	r.recordCause(recording.Event{Kind: recording.Notice, Class: class, Who: s.Name, Text: text, Code: r.callerNames()})
	r.allDirty = true
}
