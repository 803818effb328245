package health

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/detcd/detcd/node/port"
)

// TestScripts runs the decisions on testdata, with etcd's default timing. A command repeats its
// observation at each tick for=DURATION, and prints the results that differ from the one before. It
// begins with a new state, unless it has the argument "then". -rewrite accepts new output.
//
//	member    vitals of a member. A duration may be "growing", as of one that makes no progress
//	leader    a leader and its followers, a line each. No transfer succeeds
//	reads     a member's reads for its peers, with durations as for member
//	stop      the same, for a leader that stops
//	voters    the voters' reports, as the first of them, their leader, summarizes them
//	election  the election timer, in the last of some terms without a leader
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &script{}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if !d.HasArg("then") {
				*s = script{now: epoch, leadershipPolicy: leadershipPolicy{}.inNewTerm(epoch),
					grown: durations{}}
				s.verdictState.samples = [2]sample{{at: epoch.Add(-time.Second)}, {at: epoch}}
			}
			s.t, s.d = t, d
			return s.run()
		})
	})
}

const epoch = port.Instant(time.Hour)

var defaults = timing{tick: 100 * time.Millisecond, election: time.Second, request: 7 * time.Second}

type durations map[string]time.Duration

type script struct {
	t   *testing.T
	d   *datadriven.TestData
	now port.Instant
	// grown has the last value of each duration.
	grown            durations
	verdictState     verdictState
	catchUp          catchUpReads
	leadershipPolicy leadershipPolicy
	space            quorumSpace
	// transferEnds is when Raft abandons the last transfer.
	transferEnds port.Instant
	steppedDown  bool
}

func (s *script) run() string {
	switch s.d.Cmd {
	case "stop":
		l := s.leadership()
		return fmt.Sprintf("transfer to m%d", uint64(l.bestSuccessor()))
	case "election":
		return s.election()
	}
	tick := map[string]func() string{
		"member": s.member, "leader": s.leader, "voters": s.voters, "reads": s.reads,
	}
	var out strings.Builder
	var last string
	for end := s.now.Add(s.duration("for", 0)); s.now < end && !s.steppedDown; {
		s.now = s.now.Add(defaults.tick)
		if result := tick[s.d.Cmd](); result != last {
			fmt.Fprintf(&out, "%5.1fs %s\n", s.now.Sub(epoch).Seconds(), result)
			last = result
		}
	}
	return out.String()
}

// duration returns an argument. It must be called once per tick.
func (s *script) duration(name string, otherwise time.Duration) time.Duration {
	text := otherwise.String()
	if s.d.MaybeScanArgs(s.t, name, &text); text == "growing" {
		s.grown[name] += defaults.tick
	} else {
		s.grown[name] = s.parse(text)
	}
	return s.grown[name]
}

func (s *script) parse(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		s.d.Fatalf(s.t, "%v", err)
	}
	return d
}

func (s *script) member() string {
	v := measurements{
		timing: defaults, now: s.now, ticked: true, hasLeader: true, behind: true,
		silence: s.duration("silence", 0), lag: s.duration("lag", 0),
		walWait: s.duration("wal", 0), readWait: s.duration("read", 0),
		full: s.d.HasArg("full"), busy: s.d.HasArg("large-delete"),
		catchUpStalled: s.d.HasArg("catch-up-stalled"),
		slowLink:       s.d.HasArg("slow-link"), renewalWait: s.duration("renewal", 0),
		termAge: s.duration("since-election", time.Hour), summaryAge: s.duration("leader-silent", 0),
		quorumDelay: s.duration("others", 0), leaderSilence: s.duration("distant-leader", 0),
	}
	v.walLatency = max(v.walWait, s.duration("recent-wal", 0))
	v.diskLatency = max(v.walLatency, v.readWait)
	s.verdictState = s.verdictState.next(&v)
	result := s.verdictState.Cause.String()
	if s.verdictState.Secondary != Healthy {
		result += " and " + s.verdictState.Secondary.String()
	}
	for _, effect := range []struct {
		applies bool
		text    string
	}{
		{s.verdictState.Redirects(0), "redirects clientv3"},
		{!s.verdictState.Redirects(0) &&
			s.verdictState.Redirects(2*time.Second), "redirects 2 s calls"},
		{s.verdictState.Stuck, "fails all clients"},
		{s.verdictState.SlowLink, "keeps renewals"},
	} {
		if effect.applies {
			result += ", " + effect.text
		}
	}
	return result
}

func (s *script) reads() string {
	s.catchUp = s.catchUp.next(s.now, defaults, s.duration("job", 0), s.duration("outrun", 0))
	return fmt.Sprintf("stalled: %v, slowest job: %v", s.catchUp.stalled, s.catchUp.slowest)
}

var flagNames = map[string]flags{
	"low": lowOnDisk, "exhausted": lowOnDisk | outOfSpace, "avoids": avoidsLeadership,
	"other-quorum": otherQuorum, "other-quorum-with-space": otherQuorum | otherQuorumHasSpace,
	"other-fast-quorum": otherQuorum | otherQuorumHasSpace | otherQuorumIsFast,
}

// members parses lines such as "m2 lagging low wal=2s match=9".
func (s *script) members() (all []follower) {
	for line := range strings.Lines(s.d.Input) {
		f := follower{
			id: port.MemberID(len(all) + 1), match: 10, healthyFor: time.Hour,
			voter: true, responds: true, fresh: true, inTerm: true,
		}
		for _, word := range strings.Fields(line)[1:] {
			name, value, _ := strings.Cut(word, "=")
			cause := slices.IndexFunc(causes[:], func(c causeText) bool { return c.name == name })
			switch {
			case cause >= 0:
				f.cause = Cause(cause)
			case flagNames[name] != 0:
				f.flags |= flagNames[name]
			case name == "wal":
				f.walLatency = s.parse(value)
			case name == "slow-read":
				f.slowRead = s.parse(value)
			case name == "delay":
				f.delay = s.parse(value)
			case name == "quorum-rtt":
				f.flags, f.quorumRTT = f.flags|probed, s.parse(value)
			case name == "healthy-for":
				f.healthyFor = s.parse(value)
			case name == "match":
				f.match, _ = strconv.ParseUint(value, 10, 64)
			case name == "silent":
				f.responds, f.fresh = false, false
			default:
				s.d.Fatalf(s.t, "unknown word %q", word)
			}
		}
		all = append(all, f)
	}
	return all
}

func (s *script) leadership() leadership {
	all := s.members()
	l := leadership{
		timing: defaults, now: s.now, self: all[0], followers: all[1:], commit: 10, last: 10,
		transferring: s.now < s.transferEnds, quorumHasSpace: !s.d.HasArg("no-space"),
		silence: s.duration("silence", 0),
	}
	if s.d.HasArg("uncommitted") {
		l.last++
	}
	s.d.MaybeScanArgs(s.t, "bytes-per-tick", &l.sent)
	return l
}

func (s *script) leader() string {
	l := s.leadership()
	var m move
	s.leadershipPolicy, m = s.leadershipPolicy.next(&l)
	switch {
	case m.stepDown:
		s.steppedDown = true
		return "step down: " + m.reason
	case m.transferTo != 0:
		s.transferEnds = s.now.Add(defaults.election)
		return fmt.Sprintf("transfer to m%d: %s", uint64(m.transferTo), m.reason)
	case m.peerProbe:
		return "survey"
	}
	return "stay"
}

func (s *script) voters() string {
	var reports []report
	for _, f := range s.members() {
		reports = append(reports, f.report)
	}
	low := reports[0].flags.has(lowOnDisk)
	summary := s.space.flags(reports, low, s.now, defaults.election, s.duration("silence", 0))
	return "the best quorum's space is " + summary.quorumLevel().String()
}

func (s *script) election() string {
	var p electionBackoff
	var terms uint64
	s.d.ScanArgs(s.t, "terms", &terms)
	p.beginTerm(1, true, true)
	for term := range terms {
		p.beginTerm(term+2, s.d.HasArg("won") && term+1 == terms, !s.d.HasArg("no-pre-vote"))
	}
	counted := 0
	for range 80 {
		if p.counts(false, s.d.HasArg("writing")) {
			counted++
		}
	}
	return fmt.Sprintf("%d of 80 ticks count", counted)
}
