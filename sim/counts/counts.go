// Package counts tells what simulated runs have reached, so that a test sees when a part of the
// simulator has stopped doing its work.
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

// Counts tell what a run reached.
type Counts struct {
	// Struck is how often each kind of fault has struck.
	Struck                     Tally
	Answered, Refused, Unknown uint64 // requests by outcome
	Partitions, Stops, Failed  uint64
	Damaged                    uint64 // starts refused for damage that was put there
	AtRest                     uint64 // those of Damaged whose member was at rest when it lost its power
	Stood                      uint64 // starts with damage that was put there and took nothing from the member
	Leaders, Installed         uint64 // times a member became leader; snapshots taken over from another
	SnapshotsSent, LogsSent    uint64 // followers that were sent a snapshot, or old entries of the log, as they lagged
	Lags, LagSnapshots         uint64 // members that were away under steady load; those that needed a snapshot then
	Duplicates                 uint64 // batches that were in the log twice
	Removals                   uint64 // compactions that were carried out on a member to their end
	Told, Overtaken            uint64 // events that watchers were told of; watches that a compaction overtook
	// Packs are watch responses with several revisions. PackFragments are fragments of such. OvertakenWithin are watches that a compaction
	// overtook after they had told of a part of what they had missed.
	Packs, PackFragments, OvertakenWithin uint64
	Calm                                  uint64 // seconds without any trouble in which clients went on
	Renewed, Locked, Elected              uint64 // acknowledged renewals of leases, locks and elections
	// Changes are those of the members that were acknowledged. Added and Removed are the members that the log has added and removed.
	Changes, Added, Removed uint64
	Repaired                uint64 // members with damaged data that were replaced by new ones
	WoundBack, Salvaged     uint64 // states that were wound back, or saved from a damaged log
	Sequels                 uint64 // clusters that began with what was left of a run's
	Moves                   uint64 // pairs of a source and its shadow
	LastOnes                uint64 // clusters that went on from one member, as all others were lost for good
	SecondHistories         uint64 // wiped majorities that bootstrapped again
	Late, Wiped             uint64 // members that started late; disks that were lost
	Barred, LetIn           uint64 // members that did not start after that; members that began anew, as nobody knew them
	// Upgraded and SteppedBack are members that were started with a newer or an older build; TooOld of the latter found that their cluster had gone on.
	Upgraded, SteppedBack, TooOld uint64
	Alarms, Doubts                uint64 // alarms seen by who looks after the space; times the store was taken for corrupt meanwhile
	Chunks                        uint64 // of ranges, with more to follow
	Backups                       uint64 // that clients have taken, and restored
	// Rotten and Unreadable are bits that flipped on disks and sectors that could not be read any more. DefectsRefused are starts refused for such, or for misdirected writes.
	Rotten, Unreadable, DefectsRefused uint64
	Floods                             uint64 // clients that asked for more than a member could do
	Failovers                          uint64 // leaders killed in calm times
	// Posts are calls that went as bytes. PostsLost are those whose connection was lost meanwhile.
	Posts, PostsLost uint64
	// ByteStreams are streams that went as bytes, Goodbyes connections that a member has ended in
	// good order as it stopped.
	ByteStreams, Goodbyes uint64
	Judged, Undecided     uint64 // requests that porcupine judged, or could not in time
	Tidied                uint64 // answers to who had members defragmented
	// PorcupineChecked and PorcupineSkipped divide the successful client requests. Skipped ones are
	// outside its model or beyond its limits, and are only compared with the log.
	PorcupineChecked, PorcupineSkipped uint64
	// Scrubbed counts the damage that running members have found and mended; Scrubs the runs in which a minority's disks were damaged in calm times for that.
	Scrubbed, Scrubs uint64
	Twisted          uint64 // members whose state went wrong, at the end of a run
	// WhatIfs are copies of a member that were held to its promises, WhatIfElections those of a
	// cluster that had to elect a leader. MidChanges are leaders that died within a change.
	WhatIfs, WhatIfElections, MidChanges uint64
	// LostValues are values that were damaged on the disk of a cluster's only member.
	LostValues uint64
	// Shipped and Pruned are objects that came into the bucket and went, Restored moments of it.
	Shipped, Pruned, Restored uint64
	// SpaceLooks counts how often a member under load was held to the bound for its files of values.
	SpaceLooks uint64
	// Called is how often each method of the API was called, by its path.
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
	// UndoneDamage counts lost data that a caller has put back by hand. Seeds never do that.
	UndoneDamage uint64
}

// Add adds those of another run.
func (c *Counts) Add(o Counts) {
	to, from := reflect.ValueOf(c).Elem(), reflect.ValueOf(o)
	for i := range to.NumField() {
		if f := to.Field(i); f.CanUint() {
			f.SetUint(f.Uint() + from.Field(i).Uint())
		}
	}
	c.Struck.merge(o.Struck)
	c.Called.merge(o.Called)
	c.Verdicts.merge(o.Verdicts)
	c.Skips.merge(o.Skips)
	c.Exemptions.merge(o.Exemptions)
	c.Access.Add(o.Access)
}

// Tally counts things by name.
type Tally map[string]uint64

// Add counts something n times more.
func (t *Tally) Add(name string, n uint64) {
	if *t == nil {
		*t = make(Tally)
	}
	(*t)[name] += n
}

// String lists the things, those that came most often first.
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
