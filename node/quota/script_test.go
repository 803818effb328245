package quota

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
)

// TestScripts runs the decisions on testdata. -rewrite accepts new output.
//
//	levels    the levels that follow the last ones, from sizes in MiB
//	policy    the policy for a situation. Levels are "enough" by default
//	pins      whether a reader that keeps compacted versions must end, from sizes in MiB
//	snapshot  whether a member that lacks memory wants the leader's state
//	alarm     a new alarm, as a member with space sees it at each tick for a minute
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var memory, disk resource
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			a := arguments{t, d}
			switch d.Cmd {
			case "levels":
				u := a.usage()
				memory, disk = u.memory(memory.level), u.disk(disk)
				if disk.level == core.Exhausted && disk.shortage == "" {
					return fmt.Sprintf("memory %v, disk exhausted, but small segments fit", memory.level)
				}
				return fmt.Sprintf("memory %v, disk %v", memory.level, disk.level)
			case "policy":
				return a.policy()
			case "pins":
				ends := pinsTooMuch(a.mib("pinned", 0), a.mib("pinned", 0)+a.mib("data", 1),
					a.mib("quota", 2048), a.mib("reserve", 64), d.HasArg("short"))
				return map[bool]string{true: "the reader ends", false: "the reader goes on"}[ends]
			case "snapshot":
				return a.snapshot()
			case "alarm":
				return a.alarm()
			}
			return "unknown command"
		})
	})
}

type arguments struct {
	t *testing.T
	*datadriven.TestData
}

func (a arguments) mib(name string, otherwise int64) int64 {
	a.MaybeScanArgs(a.t, name, &otherwise)
	return otherwise << 20
}

// choice returns the position of an argument's value among some names.
func (a arguments) choice(name, otherwise string, names ...string) int {
	a.MaybeScanArgs(a.t, name, &otherwise)
	i := slices.Index(names, otherwise)
	if i < 0 {
		a.Fatalf(a.t, "%s must be one of %q", name, names)
	}
	return i
}

func (a arguments) level(name string) core.Level {
	return core.Level(a.choice(name, "enough", "unknown", "enough", "low", "exhausted"))
}

func (a arguments) phase() phase {
	return phase(a.choice("phase", "joined", "stale", "joining", "joined"))
}

// usage returns a member with one WAL segment, and a snapshot of all its data.
func (a arguments) usage() *usage {
	const segment = 64 << 20
	data, free, last := a.mib("data", 1), a.mib("free", 1<<20), a.mib("last-segment", 64)
	u := &usage{
		limit: space.Limit{Bytes: a.mib("memory-limit", 1<<20)}, phase: a.phase(),
		disks: space.Disks{
			DataFree: free, LogFree: free, Snapshot: data, Log: last, Segment: last,
		},
		replayTarget: a.mib("replay-target", 1<<20), full: a.HasArg("full"), inGrace: a.HasArg("grace"),
	}
	u.Usage = space.Usage{
		Stored: data, Memory: data, Snapshot: data, Log: a.mib("wal", 0),
		Reserve: u.disks.AlarmReserve(u.limit), Segment: segment,
	}
	return u
}

func (a arguments) policy() string {
	p := situation{
		memory: a.level("memory"), disk: a.level("disk"), quorum: core.Quorum{Space: a.level("quorum")},
		phase: a.phase(), ownAlarm: a.HasArg("own-alarm"), smallSegmentsFit: a.HasArg("small-fit"),
		inGrace: a.HasArg("grace"),
	}.policy()
	does := []string{[...]string{"may clear", "keeps", "raises"}[p.alarm] + " the alarm"}
	if p.full {
		does = append(does, "takes no entries", "sheds its clients")
	}
	return strings.Join(does, ", ") + ": " + p.reason
}

func (a arguments) snapshot() string {
	own := core.Footprint{Stored: 10_000 << 20, Compacted: 1, Keys: 1_000_000}
	leader := core.Footprint{Stored: a.mib("stored", 10_000), Memory: a.mib("memory", 0)}
	a.MaybeScanArgs(a.t, "keys", &leader.Keys)
	a.MaybeScanArgs(a.t, "compacted", &leader.Compacted)
	if freesMemory(own, leader, space.Limit{Bytes: 1 << 30}, 32<<20) {
		return "wanted"
	}
	return "not wanted"
}

func (a arguments) alarm() string {
	const electionTicks = 10
	waits := alarmWaits{}
	seen := alarm{
		owner: 1, own: a.HasArg("own"), leads: a.HasArg("at-leader"), isMember: !a.HasArg("removed"),
		active: !a.HasArg("silent"), caughtUp: !a.HasArg("behind"),
	}
	var result string
	for tick := 1; tick <= 600 && result == ""; tick++ {
		if a.HasArg("takes-entries") {
			seen.match++
		}
		if a.HasArg("takes-chunks") {
			seen.chunks++
		}
		if owner, ok := waits.tick([]alarm{seen}, electionTicks); ok && owner == port.MemberID(1) {
			result = fmt.Sprintf("cleared after %.1f s", float64(tick)/electionTicks)
		}
	}
	return cmp.Or(result, "stays")
}
