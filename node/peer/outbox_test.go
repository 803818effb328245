package peer

import (
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// app is an append to member 2 in term 1, with the entries (after, last] of 100 bytes each.
func app(after, last, commit uint64) *raftpb.Message {
	m := &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), To: new(uint64(2)), Term: new(uint64(1)),
		Index: &after, Commit: &commit,
	}
	for i := after + 1; i <= last; i++ {
		m.Entries = append(m.Entries, &raftpb.Entry{Index: new(i), Data: make([]byte, 36)})
	}
	return m
}

func ack(index uint64, reject bool) *raftpb.Message {
	return &raftpb.Message{
		Type: raftpb.MsgAppResp.Enum(), To: new(uint64(2)), Term: new(uint64(1)),
		Index: &index, Reject: &reject,
	}
}

func inTerm(term uint64, m *raftpb.Message) *raftpb.Message { m.Term = &term; return m }
func to(id uint64, m *raftpb.Message) *raftpb.Message       { m.To = &id; return m }

func describe(m *raftpb.Message) string {
	switch {
	case m.GetType() == raftpb.MsgApp:
		text := fmt.Sprint("app ", m.GetIndex())
		for _, e := range m.GetEntries() {
			text += fmt.Sprint("+", e.GetIndex())
		}
		return fmt.Sprint(text, " commit ", m.GetCommit())
	case m.GetReject():
		return fmt.Sprint("reject ", m.GetIndex())
	case m.GetType() == raftpb.MsgAppResp:
		return fmt.Sprint("ack ", m.GetIndex())
	}
	return m.GetType().String()
}

func TestOutbox(t *testing.T) {
	// A step is a message to add, a Flush with a busy or an idle WAL, or a Tick. The output has a
	// bar after each of the last three.
	const busy, idle, tick = "busy", "idle", "tick"
	heartbeat := &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), To: new(uint64(2))}
	for _, c := range []struct {
		name  string
		steps []any
		want  string
	}{
		{"consecutive appends", []any{app(5, 6, 4), app(6, 6, 5), app(6, 8, 5), idle},
			"app 5+6+7+8 commit 5 |"},
		{"a repeated probe", []any{app(5, 6, 4), app(5, 6, 4), idle},
			"app 5+6 commit 4 app 5+6 commit 4 |"},
		{"a gap", []any{app(5, 6, 4), app(7, 8, 4), idle}, "app 5+6 commit 4 app 7+8 commit 4 |"},
		{"another term", []any{app(5, 6, 4), inTerm(2, app(6, 7, 4)), idle},
			"app 5+6 commit 4 app 6+7 commit 4 |"},
		{"another peer", []any{app(5, 6, 4), to(3, app(6, 7, 4)), idle},
			"app 5+6 commit 4 app 6+7 commit 4 |"},
		{"the size limit", []any{app(1, 4, 1), app(4, 6, 1), idle},
			"app 1+2+3+4 commit 1 app 4+5+6 commit 1 |"},
		{"acknowledgements", []any{ack(5, false), ack(7, false), ack(6, false), busy}, "ack 7 ack 6 |"},
		{"rejections", []any{ack(5, false), ack(7, true), ack(8, false), busy},
			"ack 5 reject 7 ack 8 |"},
		{"acknowledgements of two terms", []any{ack(5, false), inTerm(2, ack(7, false)), busy},
			"ack 5 ack 7 |"},
		{"a lone client never waits", []any{app(5, 5, 5), busy, app(5, 6, 5), busy},
			"app 5 commit 5 | app 5+6 commit 5 |"},
		{"held until the fsync",
			[]any{app(5, 6, 5), idle, app(6, 7, 5), busy, app(7, 8, 5), heartbeat, busy, idle},
			"app 5+6 commit 5 | | MsgHeartbeat | app 6+7+8 commit 5 |"},
		{"held until a commit", []any{app(4, 6, 4), idle, app(6, 7, 4), busy, app(7, 7, 5), busy},
			"app 4+5+6 commit 4 | | app 6+7 commit 5 |"},
		{"held across ticks", []any{app(5, 6, 5), idle, app(6, 7, 5), busy, tick, tick, idle},
			"app 5+6 commit 5 | | | | app 6+7 commit 5 |"},
		{"a resend is not held",
			[]any{app(5, 7, 4), idle, tick, app(5, 7, 4), app(7, 8, 4), busy},
			"app 5+6+7 commit 4 | | app 5+6+7+8 commit 4 |"},
		{"one resend in a tick",
			[]any{app(5, 7, 4), idle, app(5, 7, 4), idle, app(5, 7, 4), idle, tick,
				app(5, 7, 4), idle},
			"app 5+6+7 commit 4 | app 5+6+7 commit 4 | | | app 5+6+7 commit 4 |"},
		{"a full message is not held", []any{app(5, 6, 5), idle, app(6, 10, 5), busy},
			"app 5+6 commit 5 | app 6+7+8+9+10 commit 5 |"},
	} {
		var out []string
		o := NewOutbox(400, func(m *raftpb.Message) { out = append(out, describe(m)) })
		for _, step := range c.steps {
			switch step {
			case busy, idle:
				o.Flush(step == busy)
			case tick:
				o.Tick()
			default:
				o.Add(step.(*raftpb.Message))
				continue
			}
			out = append(out, "|")
		}
		if got := strings.Join(out, " "); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}

// The entries of a message may be a part of Raft's own array.
func TestOutbox_LeavesRaftsEntriesAlone(t *testing.T) {
	first := app(0, 2, 0)
	all := first.Entries
	second := all[1]
	first.Entries = all[:1]
	o := NewOutbox(400, func(*raftpb.Message) {})
	o.Add(first)
	o.Add(app(1, 2, 0))
	if all[1] != second {
		t.Error("a merge has overwritten the array behind a message's entries")
	}
}
