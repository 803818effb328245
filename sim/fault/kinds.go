package fault

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/sim/setup"
)

// kind describes a fault: which seeds enable it, how often it occurs, and how it is injected.
type kind struct {
	// These fields are as in setup.Rate. If seeds is 0, other code sets the kind's rate.
	name, stream  string
	seeds         int
	every         span
	always, early bool

	// lasts bounds the result of injection.duration.
	lasts span
	// minMembers is the smallest cluster size that gets this fault.
	minMembers int
	// periodic makes its intervals nearly equal.
	periodic bool
	new      func(*Injector) actions
}

type span setup.Span

const ms, sec = time.Millisecond, time.Second

// kinds is the table of all faults. Add new ones at the end. Plans and random streams use the
// names, so they cannot change: the constructor in each row shows the meaning.
var kinds = []kind{
	{name: "crash", early: true, seeds: 850, every: span{4 * sec, 30 * sec},
		new: stateless(injectCrash)},
	{name: "blackout", early: true, seeds: 350, every: span{20 * sec, 60 * sec},
		new: stateless(injectBlackout)},
	{name: "restart", early: true, seeds: 400, every: span{10 * sec, 60 * sec},
		new: stateless(injectRestart)},
	{name: "pause", early: true, seeds: 500, every: span{5 * sec, 40 * sec},
		lasts: span{50 * ms, 3 * sec}, new: stateless(injectPause)},
	{name: "partition", early: true, seeds: 750, every: span{5 * sec, 30 * sec},
		lasts: span{200 * ms, 15 * sec}, new: stateless(injectPartition)},
	{name: "storm", early: true, seeds: 500, every: span{10 * sec, 40 * sec},
		lasts: span{sec, 20 * sec}, new: stateless(injectLossyLinks)},
	{name: "slow disk", early: true, seeds: 400, every: span{10 * sec, 60 * sec},
		lasts: span{sec, 15 * sec}, new: stateless(injectSlowDisk)},
	{name: "bad disk", early: true, seeds: 350, every: span{15 * sec, 60 * sec},
		lasts: span{10 * sec, 60 * sec}, new: stateless(injectBadDisk)},
	{name: "usurper", early: true, seeds: 350, every: span{5 * sec, 40 * sec}, new: newLeaderCrashLoops},
	{name: "damage", seeds: 400, every: span{5 * sec, 30 * sec}, new: stateless(injectDamageAtRest)},
	{name: "depose", lasts: span{2 * sec, 5 * sec}, periodic: true, new: stateless(injectLeaderChange)},
	{name: "upgrade", always: true, new: stateless(injectBuildChange)},
	{name: "rot", seeds: 200, every: span{3 * sec, 15 * sec}, lasts: span{sec, 10 * sec},
		new: stateless(injectBitRot)},
	{name: "unreadable", stream: "unreadable sectors", seeds: 150, every: span{5 * sec, 30 * sec},
		new: stateless(injectBadSector)},
	{name: "misdirect", stream: "misdirected writes", seeds: 150, every: span{8 * sec, 40 * sec},
		new: stateless(injectMisdirectedWrite)},
	{name: "noise", seeds: 200, every: span{5 * sec, 30 * sec}, lasts: span{sec, 15 * sec},
		new: stateless(injectMessageCorruption)},
	{name: "stray", stream: "stray messages", seeds: 200, every: span{10 * sec, 40 * sec},
		lasts: span{sec, 120 * sec}, new: newStrays},
	{name: "limp", seeds: 200, every: span{5 * sec, 30 * sec}, lasts: span{sec, 20 * sec},
		new: stateless(injectGrayFailure)},
	// A shorter suspension would not show in check.Checks.Tenures, and several would add up.
	{name: "doze", seeds: 150, every: span{10 * sec, 40 * sec}, lasts: span{1500 * ms, 15 * sec},
		new: stateless(injectSuspend)},
	{name: "wipe", minMembers: 3, new: newWipes},
	{name: "old copy", stream: "old copies", minMembers: 3, seeds: 250, every: span{5 * sec, 25 * sec},
		new: stateless(injectOldCopy)},
	{name: "lost vote", stream: "forgotten votes", minMembers: 3, seeds: 150,
		every: span{8 * sec, 25 * sec}, new: powerLossAfter(raftpb.MsgVote, markVoteLost)},
	{name: "second vote", stream: "second votes", minMembers: 3, seeds: 200,
		every: span{4 * sec, 15 * sec}, new: powerLossAfter(raftpb.MsgVoteResp, markVoterCrashed)},
	{name: "lost acknowledgement", stream: "lost acknowledgements", minMembers: 3, seeds: 200,
		every: span{4 * sec, 15 * sec}, new: powerLossAfter(raftpb.MsgAppResp, markAckLost)},
	{name: "upheaval", stream: "upheavals", always: true, minMembers: 2, seeds: 300,
		every: span{8 * sec, 30 * sec}, new: newLeaderChurn},
	{name: "false alarm", always: true, new: stateless(injectFalseSuspicion)},
	{name: "shortage of memory", always: true, lasts: span{100 * ms, 4 * sec},
		new: stateless(injectMemoryShortage)},
	{name: "way", always: true, lasts: span{500 * ms, 20 * sec}, new: newDialFaults},
	{name: "second failure", always: true, minMembers: 3, seeds: 200, every: span{8 * sec, 20 * sec},
		new: newSecondFailures},
	{name: "hang", seeds: 300, every: span{5 * sec, 30 * sec}, lasts: span{sec, 20 * sec},
		new: stateless(injectIOHang)},
	{name: "failed sync", seeds: 150, every: span{10 * sec, 40 * sec},
		lasts: span{5 * sec, 30 * sec}, new: stateless(injectFailedSync)},
	{name: "crammed", seeds: 200, every: span{10 * sec, 40 * sec}, lasts: span{5 * sec, 30 * sec},
		new: stateless(injectFullDiskRestart)},
	{name: "death within a change", minMembers: 3, seeds: 300, every: span{5 * sec, 20 * sec},
		lasts: span{5 * sec, 60 * sec}, new: newMidChangeCrashes},
	{name: "memory limit", always: true, seeds: 700, every: span{10 * sec, 40 * sec},
		lasts: span{200 * ms, 6 * sec}, new: newMemoryLimits},
	{name: "hurry", seeds: 400, every: span{4 * sec, 20 * sec}, new: newOperatorErrors},
	{name: "echo", always: true, minMembers: 2, seeds: 300, every: span{5 * sec, 20 * sec},
		lasts: span{200 * ms, 4 * sec}, new: newStaleResponses},
	{name: "bucket", always: true, lasts: span{sec, 40 * sec},
		new: stateless(injectBucketFault)},
	{name: "recovery flags", seeds: 300, every: span{10 * sec, 40 * sec}, new: newRecoveryFlags},
	{name: "wrong clock", always: true, seeds: 300, every: span{3 * sec, 30 * sec},
		new: newWrongClocks},
	{name: "slow WAL", minMembers: 3, seeds: 300, every: span{8 * sec, 30 * sec},
		lasts: span{500 * ms, 8 * sec}, new: stateless(injectSlowWAL)},
	{name: "io errors", seeds: 300, every: span{5 * sec, 25 * sec}, lasts: span{2 * sec, 20 * sec},
		new: stateless(injectIOErrors)},
	{name: "malformed", minMembers: 2, seeds: 200, every: span{10 * sec, 40 * sec},
		lasts: span{sec, 30 * sec}, new: newMalformedMessages},
	// Only focused runs have the rest.
	{name: "failing sites", always: true, lasts: span{sec, 40 * sec},
		new: stateless(injectSiteErrors)},
	{name: "broken transfer", always: true, minMembers: 3, lasts: span{200 * ms, 30 * sec},
		new: newBrokenCatchUps},
	{name: "ambush", always: true, new: newAmbushes},
	{name: "wiped learner", always: true, new: stateless(injectLearnerWipe)},
}

// Rates returns the frequency of each kind, for setup.Draw.
func Rates() (all []setup.Rate) {
	for _, k := range kinds {
		all = append(all, setup.Rate{Name: k.name, Stream: k.stream, Seeds: k.seeds,
			Every: setup.Span(k.every), Always: k.always, Early: k.early})
	}
	return all
}
