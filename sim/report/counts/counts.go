// Package counts holds the statistics of simulated runs, so that a test notices when a part of the
// simulator stops working.
package counts

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/detcd/detcd/linearizability/access"
)

// Counts holds the statistics of one or more runs.
type Counts struct {
	// Injected counts the injections of each kind of fault.
	Injected                   Tally
	Answered, Refused, Unknown uint64 // requests by outcome
	// partitions; graceful stops; exits for injected disk errors
	Partitions, Stops, Failed     uint64
	Damaged                       uint64 // starts refused because of injected damage
	AtRest                        uint64 // those of Damaged after a power loss at rest
	StartedDespiteDamage          uint64 // starts despite injected damage that lost no data
	Leaders, Installed            uint64 // elections won; snapshots installed from a peer
	SnapshotsSent, LogsSent       uint64 // catch-ups by snapshot; catch-ups from the WAL
	Lags, LagSnapshots            uint64 // rounds of the lag scenario; those with a snapshot
	Duplicates                    uint64 // batches that were in the log twice
	Removals                      uint64 // compactions completed by a member
	WatchEvents, WatchesCompacted uint64 // watch events delivered; watches cancelled by compaction
	// Packs counts watch responses with several revisions, and PackFragments their fragments.
	// WatchesCompactedInCatchUp counts watches cancelled by compaction partway through catching up.
	Packs, PackFragments, WatchesCompactedInCatchUp uint64
	// seconds of client activity without faults
	FaultFree uint64
	// acknowledged lease renewals, locks and elections
	Renewed, Locked, Elected uint64
	// Changes counts acknowledged membership changes. Added and Removed count the members that the
	// log added and removed.
	Changes, Added, Removed uint64
	Repaired                uint64 // damaged members replaced by new ones
	// earlier states rebuilt; states saved from a damaged WAL
	PointInTimeRecoveries, Salvaged uint64
	Successors                      uint64 // successor clusters built from a run's data
	Migrations                      uint64 // migrations to a shadow
	LastMemberRecoveries            uint64 // clusters recovered from their last member
	SecondHistories                 uint64 // wiped majorities that bootstrapped again
	Late, Wiped                     uint64 // members that started late; wiped disks
	// wiped members that were refused; those admitted as unknown
	WipedRefused, WipedAdmitted uint64
	// Upgraded and RolledBack count restarts with a newer and an older build. TooOld counts the
	// older builds that the cluster's format had outdated.
	Upgraded, RolledBack, TooOld uint64
	Alarms, CorruptAlarms        uint64 // alarms that the operator saw; CORRUPT alarms raised
	Chunks                       uint64 // non-final chunks of streamed ranges
	Backups                      uint64 // snapshots that clients saved and restored
	// BitFlips and Unreadable count bit flips and bad sectors. DefectsRefused counts starts refused
	// because of those, or of misdirected writes.
	BitFlips, Unreadable, DefectsRefused uint64
	Floods                               uint64 // clients that overloaded a member
	Failovers                            uint64 // leaders killed in a healthy cluster
	// HTTP2Calls counts calls over HTTP/2, and HTTP2CallsLost those that lost their connection.
	HTTP2Calls, HTTP2CallsLost uint64
	// ByteStreams counts streams over HTTP/2, and GoAways the connections that a stopping member
	// closed gracefully.
	ByteStreams, GoAways uint64
	Defragmented         uint64 // responses to the defragmenting client
	// PorcupineChecked and PorcupineSkipped divide the successful client requests. Skipped ones are
	// outside its model or beyond its limits, and are only compared with the log.
	PorcupineChecked, PorcupineSkipped uint64
	// Scrubbed counts damage that running members found and repaired. Scrubs counts runs of the
	// scrub scenario.
	Scrubbed, Scrubs  uint64
	MemoryCorruptions uint64 // members whose state was corrupted in memory
	// CrashImages counts checked copies of a member, and CrashImageElections copies of a cluster
	// that had to elect a leader. MidChanges counts leaders that crashed during a membership
	// change.
	CrashImages, CrashImageElections, MidChanges uint64
	// LostValues counts values damaged on the disk of a cluster's only member.
	LostValues uint64
	// Uploaded and Pruned count uploaded and deleted backup objects, and Restored point-in-time
	// restores.
	Uploaded, Pruned, Restored uint64
	// SpaceChecks counts checks of the space that value files use under load.
	SpaceChecks uint64
	// Called counts the calls of each API method, by path.
	Called Tally
	// Access counts the calls that were allowed and refused while authentication was on.
	Access access.Tally
	// Verdicts and Skips count, by check, how often it decided and how often it could not.
	// Exemptions counts the runs in which each exemption applied.
	Verdicts, Skips, Exemptions Tally
	// FaultMillis is the length of the fault phase. IdleFaultMillis is the part of it after the
	// workload has ended, and FaultWrites counts the writes that were acknowledged in it.
	FaultMillis, IdleFaultMillis, FaultWrites uint64
	// BusyRuns had at least 50 such writes per second. LargeRuns had over 2,000 live keys.
	BusyRuns, LargeRuns uint64
	// SiteErrors counts the I/O errors that were injected by site.
	SiteErrors uint64
}

// Add adds another run's counts.
func (c *Counts) Add(o Counts) {
	to, from := reflect.ValueOf(c).Elem(), reflect.ValueOf(o)
	for i := range to.NumField() {
		if f := to.Field(i); f.CanUint() {
			f.SetUint(f.Uint() + from.Field(i).Uint())
		}
	}
	c.Injected.merge(o.Injected)
	c.Called.merge(o.Called)
	c.Verdicts.merge(o.Verdicts)
	c.Skips.merge(o.Skips)
	c.Exemptions.merge(o.Exemptions)
	c.Access.Add(o.Access)
}

// Tally is a set of named counters.
type Tally map[string]uint64

// Add adds n to a counter.
func (t *Tally) Add(name string, n uint64) {
	if *t == nil {
		*t = make(Tally)
	}
	(*t)[name] += n
}

// String lists the counters, largest first.
func (t Tally) String() string {
	var all []string
	for _, name := range slices.SortedFunc(maps.Keys(t), func(a, b string) int {
		return cmp.Or(cmp.Compare(t[b], t[a]), cmp.Compare(a, b))
	}) {
		all = append(all, fmt.Sprintf("%s %d", name, t[name]))
	}
	return strings.Join(all, ", ")
}

func (t *Tally) merge(o Tally) {
	for name, n := range o {
		t.Add(name, n)
	}
}
