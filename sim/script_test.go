package sim

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/report/explain"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
)

// TestScripts runs the stories in testdata: commands to a simulated cluster, and below them what came of each. Nothing happens by chance: no fault
// but what the script asks for, messages take a millisecond, and members ask for votes in the order of their numbers: m0 first, if it can.
// At the end of each story (a file, or where the next cluster begins) all faults end, and the whole
// history is checked for every invariant, as a seed is.
//
// After a change that is meant, `go test ./sim -run TestScripts -rewrite` writes the answers anew; read the difference before you keep it.
//
// A line "# Reaches: NAME" names a mark that the file must reach.
// Every line above the ---- is a command. Members are m0, m1, ...; times are in seconds since the cluster began.
//
//	cluster [members=3] [late=(m2,...)] [snapshot=ENTRIES] [catch-up=ENTRIES] [segment=BYTES] [checkpoint=DURATION] [tight]
//	                        the members start, but for those that are late. Tight disks have no room for more of the log than a member
//	                        needs itself. With joined=700 a member's turn stays open for a moment after so many of a thousand events, as with a busy one.
//	                        older=(m1,m2): these read one format version less, or up to reads=VERSION.
//	                        old-data: they start on directories of 0.1.0, as reads below 13 needs.
//	                        batches=1 bounds the batches that a member has under way, compact-events=1 and compact-pause=1s
//	                        the steps of a compaction. promote: leaders promote learners. by-hand: members may come and go, and only the script
//	                        starts them.
//	run 500ms               time goes on
//	await leader [m1]       until there is a leader (m1) that the others who live and are not cut off follow
//
//	put m0 KEY VALUE        a client asks m0, and waits for the answer. Likewise: get m0 KEY, compact m0 REVISION. A put with lease=NAME
//	                        attaches the key to that lease.
//	fill m0 COUNT BYTES     so many puts, one after the other. With clients=N: so many clients at once, each with its part of them. With messages=, sent=
//	                        (bytes between members), syncs= or written= (bytes): the story fails where a put has cost more than that on average
//	begin put m0 KEY VALUE  the same without waiting; the answer is told when it comes, also to the commands above
//	peek m0 KEY             a serializable read. Like the following it is answered as a put is.
//	user m0 NAME            adds a user
//	add m0 voter            or learner; it gets the next name. promote m0 m3, remove m0 m3
//	move m0 m1              asks m0 to have m1 lead
//	downgrade m0 3.6.0      enables a downgrade; downgrade m0 cancel
//	watch NAME m0 KEY [start=REVISION]
//	resume NAME m1          the watcher goes on at another member
//	lease NAME m0 SECONDS   a client takes a lease and keeps it alive, until: abandon NAME, which it does without a word
//	look NAME [m1]          how much is left of the lease; from now on the client asks that member
//	renew NAME m1           one renewal, at that member
//	lock NAME               who has the lease of that name asks for the lock, and is told when it has it; unlock NAME
//
//	partition m0 | m1 m2    cut links between the groups; heal restores all
//	lose m0 m1 append       messages of that kind (or a wire.MessageKind) are lost, until: lose nothing
//	gone m1 m0              m1 is told that the process of m0 has ended, true or not
//	pause m0, wake m0       it is held still; it goes on
//	crash m1                its process ends; start m1: it starts again
//	start m3 untold         a member that was added starts, and is not told who the others are
//	stop m1                 it ends in good order
//	upgrade m1              it starts again with the newer build; step-back m1: with the older one
//	power m1                it loses power, and what was not synced perhaps. With during-write: in the midst of its next write
//	files m1                lists its WAL segments; truncate m1 empties the oldest while it runs
//	disk m1 slow=20         its disks take twenty times as long. Or: full, failing-sync; well: they are as before
//	damage m1 KIND          it ends, and what it finds when it starts is damaged: flip-last, flip-any, cut-short, zeroed, garbled, log-gone, log-older
//	wipe m1                 it loses its disks, and starts again soon
//	wipe-quorum m2          the same, although no quorum keeps its disks then
//
//	tell REGEXP             lines of the run's story that match are told, too, until: tell nothing.
//	                        Messages are "m0 > m1: ...", entries "m0 is the first to apply ...".
//	show                    a line for each member
//	counts                  how often snapshots, and old entries of the log, were sent to members that lagged; how many writes were torn
//	cost                    how many messages, syncs and bytes written there were since the last one, heartbeats included
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no scripts", err)
	}
	reader := rand.Reader
	defer func() { rand.Reader = reader }()
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			ExpectMarks(t, file)
			s := &script{}
			datadriven.RunTest(t, file, s.block)
			s.t = t
			s.end()
		})
	}
}

// script is one story under way.
type script struct {
	t        *testing.T
	r        *scenario.Run
	reporter *explain.Reporter
	told     []string
	heard    int // lines of the run's story that were told
	clients  []*client.Client
	actors   map[string]*named
	leads    map[string]bool // members that lead, as far as was told
	counted  world.Counts    // at the last cost
	cut      [][2]*cluster.Replica
	lost     loss
	also     *regexp.Regexp // lines of the story that are told besides; nil: none
}

// named is a client with a name: one that watches, or one that has a lease.
type named struct {
	watcher *client.Watcher
	session *client.Session
	lock    *locks.Record // that it has asked for
}

// command is one line of a script.
type command struct {
	*script
	name    string
	words   []string // arguments without values
	options []datadriven.CmdArg
}

// block carries out the commands of one block.
func (s *script) block(t *testing.T, d *datadriven.TestData) string {
	s.t, s.told = t, nil
	lines := append([]string{d.FullCmd()}, strings.Split(strings.TrimSpace(d.Input), "\n")...)
	for _, text := range lines {
		if text == "" {
			continue
		}
		if pattern, is := strings.CutPrefix(text, "tell "); is {
			if s.also = nil; pattern != "nothing" {
				s.also = regexp.MustCompile(pattern)
			}
			continue
		}
		name, args, err := datadriven.ParseLine(text)
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		c := command{script: s, name: name}
		for _, a := range args {
			if len(a.Vals) > 0 {
				c.options = append(c.options, a)
			} else {
				c.words = append(c.words, a.Key)
			}
		}
		if s.r == nil && name != "cluster" {
			d.Fatalf(t, "a script begins with a cluster")
		}
		c.do()
		s.listen()
		s.mustHold()
	}
	if len(s.told) == 0 {
		return "ok"
	}
	return strings.Join(s.told, "\n") + "\n"
}

// mustHold ends the script when an invariant is violated.
func (s *script) mustHold() {
	s.t.Helper()
	if f := s.r.Failure; f != nil {
		s.t.Fatalf("the invariant %q is violated: %s\n%s", f.Invariant, f, s.reporter.Report())
	}
}

// end ends all faults, and checks the invariants: as the members are, and from what their disks
// hold alone.
func (s *script) end() {
	r := s.r
	if r == nil || s.t.Failed() {
		return
	}
	r.Guarded(func() {
		s.healAll()
		r.StartAll()
		for _, x := range r.Clients.Sessions {
			x.Abandon()
		}
		s.reconnect()
		scenario.Recover(r, "at the end")
		for _, x := range r.Replicas {
			x.Crash(true)
			x.StartSoon()
		}
		s.reconnect()
		scenario.Recover(r, "after a loss of power of all members")
		r.Clients.CheckHistory()
	})
	s.mustHold()
}

// healAll takes back what the script has broken.
func (s *script) healAll() {
	s.heal()
	s.lost, s.r.Manual = loss{}, false
	for _, x := range s.r.Replicas {
		if x.Reverted != nil && !x.Removed { // a script may wipe more than the cluster survives
			x.Crash(false)
			fault.RevertDisks(x)
		}
		x.Host.Disarm()
		well(x)
		x.Resume(x.Host.Epoch())
	}
}

// heal restores the links that the script has cut.
func (s *script) heal() {
	for _, c := range s.cut {
		s.r.World.Net().Unblock(c[0].Host, c[1].Host)
	}
	s.cut = nil
}

// well makes a replica's disks as they were.
func well(s *cluster.Replica) {
	s.Host.SetSlowness(100)
	fault.DisksOf(s).DiskFault = false // so that nothing is told
	fault.RepairDisks(s)
}

// say adds a line to what is told.
func (s *script) say(format string, args ...any) {
	s.listen()
	s.told = append(s.told, at(s.r.World.Now())+fmt.Sprintf(format, args...))
}

// at writes a time. It tells tenths of seconds: what is below depends on more than a story is about.
func at(t time.Duration) string { return fmt.Sprintf("%5.1fs  ", t.Seconds()) }

// listen tells what the run's story has gained, but for logs and what the commands tell themselves.
func (s *script) listen() {
	for ; s.heard < len(s.r.Story.Lines); s.heard++ {
		l := s.r.Story.Lines[s.heard]
		text := ""
		if l.Kind == story.OfMembers || l.Kind == story.OfClients {
			text = s.worthTelling(l.Text)
		}
		if text == "" && s.also != nil && s.also.MatchString(l.Text) {
			text = l.Text
		}
		if text != "" {
			s.told = append(s.told, at(l.At)+text)
		}
	}
}

// worthTelling is what to tell of a line of the run's story; empty: nothing. Of roles, who leads, and who does no more.
func (s *script) worthTelling(text string) string {
	for name, a := range s.actors {
		if w := a.watcher; w != nil {
			if told, is := strings.CutPrefix(text, fmt.Sprintf("watcher %d receives from ", w.ID)); is {
				return name + " receives from " + told
			}
		}
	}
	who, _, _ := strings.Cut(text, " ")
	switch {
	case who == "watcher", who == "observer", who == "client", who == "op", strings.Contains(text, " is candidate in "):
		return ""
	case strings.Contains(text, " is leader in "):
		s.leads[who] = true
		text, _, _ = strings.Cut(text, ", leader ")
	case strings.Contains(text, " is follower in "):
		if !s.leads[who] {
			return ""
		}
		delete(s.leads, who)
		return who + " leads no more"
	case strings.Contains(text, " starts, incarnation "):
		delete(s.leads, who)
	}
	if most := 160; len(text) > most {
		text = text[:most] + "…"
	}
	return text
}

// until lets time go on until something holds.
func (s *script) until(what string, holds func() bool) {
	s.t.Helper()
	if !s.r.Advance(s.r.World.Now()+time.Minute, holds) {
		s.mustHold()
		s.t.Fatalf("within a minute, not: %s\n%s", what, s.r.Story.Tail(40))
	}
}

// setupFields are the fields of the set-up that options of a cluster set.
var setupFields = map[string]string{
	"members": "Members", "joined": "Joined", "segment": "Node.SegmentBytes",
	"snapshot": "Node.SnapshotEntries", "catch-up": "Node.CatchUpEntries",
	"checkpoint": "Node.LeaseCheckpointInterval", "batches": "Node.Limits.BatchesInFlight",
	"compact-events": "Node.Limits.CompactEvents", "compact-pause": "Node.Limits.CompactPause",
}

func (s *script) cluster(c command) {
	s.end() // of the story before
	setup := setup.Plain()
	setup.Salt, setup.Limits.StrictReconfig = 0, false
	setup.TightDisks, setup.Node.PromoteLearners = c.has("tight"), c.has("promote")
	var set []string
	older := format.Newest - 1
	for _, a := range c.options {
		switch path, is := setupFields[a.Key]; {
		case is:
			set = append(set, path+" "+a.Vals[0])
		case a.Key == "reads":
			older = format.Version(c.numberOption("reads", 0))
		case a.Key != "late" && a.Key != "older":
			s.t.Fatalf("unknown option %s", a.Key)
		}
	}
	if err := setup.Set(set); err != nil {
		s.t.Fatal(err)
	}
	*s = script{t: s.t, told: s.told, r: scenario.New(setup, nil, true),
		actors: map[string]*named{}, leads: map[string]bool{}}
	rand.Reader = ranks{s.r}
	s.reporter = explain.New(s.r.Clients)
	s.r.Healed = true // nothing breaks by chance
	s.r.On.Sending.Add(s.loses)
	if s.r.Manual = c.has("by-hand"); s.r.Manual {
		s.r.AllowChanges()
	}
	if c.has("old-data") {
		fault.UseOldData(s.r.Faults)
	}
	for _, x := range s.r.Replicas {
		if c.lists("older", x.Name) {
			x.Reads, s.r.Checks.Older = older, older
		}
		if !c.lists("late", x.Name) {
			x.Start(false)
		}
	}
	s.heard = len(s.r.Story.Lines)
}

// ranks is what raft draws election timeouts from: the later a member comes in the order, the longer it waits before it asks for votes.
type ranks struct{ r *scenario.Run }

// Read implements io.Reader.
func (k ranks) Read(p []byte) (int, error) {
	rank := 0
	if h := k.r.World.Acting(); h != nil {
		rank = h.Index() * (9 / max(1, len(k.r.Replicas)-1))
	}
	for i := range p {
		p[i] = byte(rank)
	}
	return len(p), nil
}

// show tells a line for each member.
func (s *script) show() {
	for _, x := range s.r.Replicas {
		switch {
		case x.Process == nil && x.Starts == 0:
			s.told = append(s.told, x.Name+" has not started yet")
			continue
		case x.Process == nil:
			s.told = append(s.told, x.Name+" is down")
			continue
		}
		st := x.Process.Member.Status()
		v := x.Process.Member.AcquireView()
		line := fmt.Sprintf("%s %v, term %d, leader %s, applied %d, revision %d", x.Name, st.Role, st.Term, s.r.NameOf(st.Leader), st.Applied, v.Revision())
		v.Release()
		if st.SnapshotIndex > 0 {
			line += fmt.Sprintf(", snapshot of entry %d", st.SnapshotIndex)
		}
		if st.Learner {
			line += ", learner"
		}
		if x.Host.Paused() {
			line += ", paused"
		}
		s.told = append(s.told, line)
	}
}

// follows says whether all who live and can be reached follow one leader; one of that name, if it is not empty.
func (s *script) follows(name string) bool {
	l := s.r.Leader()
	if l == nil || name != "" && l.Name != name {
		return false
	}
	for _, x := range s.r.Replicas {
		cut := slices.Contains(s.cut, [2]*cluster.Replica{l, x}) // a partition cuts both ways
		if x.Process == nil || x.Removed || x.Host.Paused() || cut {
			continue
		}
		if st := x.Process.Member.Status(); st.Leader != l.Peer.ID || st.Applied < l.Process.Member.Status().Committed {
			return false
		}
	}
	return l.Process.Member.Status().Applied > 0
}
