package skips

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/detcd/detcd/sim/report/counts"
	"github.com/detcd/detcd/sim/setup"
)

// The checks that count verdicts. A scenario counts under its name in plans.
const (
	CoreLiveness   Check = "core liveness"
	FaultyOutsider Check = "beside a faulty member"
	CoreRequest    Check = "core requests"
	AllEndpoints   Check = "all endpoints"
	ShortLease     Check = "short leases"
	EqualMembers   Check = "equal members"
	EqualReads     Check = "equally slow reads"
	PinnedVersions Check = "pinned versions"
	Recovery       Check = "recovery"
	Acknowledged   Check = "acknowledged writes"
	Replay         Check = "log replay"
	Porcupine      Check = "porcupine"
	LeaseDeadline  Check = "lease deadlines"
	ImageBoot      Check = "image boots"
	ImageElection  Check = "image elections"
	ImageDeparture Check = "departures"
	ImageForce     Check = "forced images"
	DamagedStart   Check = "damaged starts"
	SnapshotClaim  Check = "snapshot claims"
	SyncClaim      Check = "fsync claims"
	Garbage        Check = "garbage bound"
	PointInTime    Check = "past states"
	Copies         Check = "copies"
	Removals       Check = "file removals"
	History        Check = "revision histories"
	Exchange       Check = "HTTP/2 exchanges"
	Rehearsal      Check = "rehearsals"
	RecoveryDrill  Check = "recovery drills"
)

// MinRuns is the smallest batch to which the floors apply. In fewer runs, chance could miss them.
const MinRuns = 500

// Floor is the least that a check must do in a batch.
type Floor struct {
	Check Check
	// Verdicts is per 1,000 runs.
	Verdicts uint64
	// Percent is the share of verdicts among verdicts and skips.
	Percent uint64
}

// Floors has a row for each check of whole runs. Each allows for the variance of MinRuns seeds.
// Never lower one to make a batch pass: find out why the check has stopped deciding.
var Floors = []Floor{
	{CoreLiveness, 1000, 100},
	{FaultyOutsider, 600, 100},
	{CoreRequest, 100000, 98},
	{AllEndpoints, 30000, 95},
	{ShortLease, 800, 100},
	{Recovery, 3000, 100},
	{Acknowledged, 3000, 90},
	{Replay, 1000, 100},
	{Porcupine, 600000, 75},
	{LeaseDeadline, 12000, 80},
	{ImageBoot, 50000, 95},
	{ImageElection, 120, 30},
	{ImageForce, 3000, 95},
	{DamagedStart, 500, 97},
	{SnapshotClaim, 50000, 100},
	{SyncClaim, 50000, 100},
	{Copies, 300000, 100},
	{Removals, 70000, 100},
	{History, 80000, 100},
	{ImageDeparture, 500, 55},
	{Garbage, 18000, 50},
	{PointInTime, 4000, 75},
	{"calm", 400, 100},
	{"expiries", 950, 100},
	{"ships", 200, 95},
	{"invalid requests", 400, 100},
	{"background work", 1000, 100},
	{"latency", 400, 100},
	{"remains", 1000, 100},
	{"idle state", 1000, 100},
	{"travels", 4, 100},
	{"without some", 4, 100},
	{"dies within a change", 60, 90},
	{"replaced", 14, 100},
	{"reverted disk", 40, 80},
	{"unsafe changes", 16, 100},
	{"learners", 16, 100},
	{"emptied bucket", 14, 80},
	{"scrubs", 120, 100},
	{"unproved", 20, 80},
	{"late renewal", 40, 80},
	{"removed under load", 20, 80},
	{"failover", 20, 100},
	{"hung leader", 24, 100},
	{"hung catch-up", 8, 100},
	{"flood", 20, 100},
	{"lag", 20, 75},
	{"clean stop", 20, 90},
	{"volume snapshot", 150, 100},
	{"power loss", 1000, 100},
	{"past", 60, 100},
	{"shipped", 220, 100},
	{"salvage", 1000, 100},
	{"anew", 400, 95},
	{"rest", 1000, 100},
	{"lost value", 6, 40},
	{"stretches", 120, 100},
	{"second history", 70, 100},
	{"first member", 18, 100},
	{"last ones", 120, 100},
	{"free damage", 50, 100},
	{"sequel", 160, 90},
	{"move", 70, 100},
}

// restFloors hold for every kind of focused run.
var restFloors = []Floor{
	{Recovery, 1000, 100},
	{Replay, 1000, 100},
	{"background work", 1000, 100},
	{"latency", 950, 100},
	{"remains", 1000, 100},
	{"idle state", 1000, 100},
}

// focusFloors has the further floors of each kind of focused run.
var focusFloors = map[string][]Floor{
	// Up to a tenth of these runs check EqualReads or PinnedVersions instead of CoreLiveness.
	setup.KindLiveness: {{CoreLiveness, 790, 100}, {EqualReads, 6, 100}, {PinnedVersions, 20, 100},
		{AllEndpoints, 20000, 95}, {ShortLease, 900, 100}, {EqualMembers, 200, 100}},
	setup.KindCatchUp:    {{"damaged stream", 800, 100}, {"queued renewals", 200, 90}},
	setup.KindDisk:       {{SnapshotClaim, 20000, 100}, {Rehearsal, 5000, 100}},
	setup.KindMembership: {{Rehearsal, 5000, 100}, {RecoveryDrill, 900, 100}},
	setup.KindClients:    {{Exchange, 30000, 100}, {"revoked watch", 100, 90}},
	setup.KindBackup: {{PointInTime, 10000, 85}, {"damaged bucket", 800, 95},
		{"clone", 350, 95}},
}

// Reported returns Floors, and those of the focused runs' own checks that have given verdicts.
func Reported(n *counts.Counts) []Floor {
	all := slices.Clone(Floors)
	for _, kind := range setup.Kinds {
		for _, f := range focusFloors[kind] {
			listed := slices.ContainsFunc(all, func(g Floor) bool { return g.Check == f.Check })
			if !listed && n.Verdicts[string(f.Check)] > 0 {
				all = append(all, f)
			}
		}
	}
	return all
}

// stress is what each kind of focused run must do, and how often per 1,000 runs.
var stress = map[string]struct {
	what  string
	count func(*counts.Counts) uint64
	least uint64
}{
	setup.KindDisk: {"I/O errors", func(n *counts.Counts) uint64 { return n.SiteErrors }, 30000},
	setup.KindCatchUp: {"installed snapshots",
		func(n *counts.Counts) uint64 { return n.Installed }, 700},
	setup.KindMembership: {"membership changes",
		func(n *counts.Counts) uint64 { return n.Added + n.Removed }, 1400},
	setup.KindClients: {"calls over HTTP/2", func(n *counts.Counts) uint64 { return n.HTTP2Calls }, 300000},
	setup.KindBackup:  {"uploads", func(n *counts.Counts) uint64 { return n.Uploaded }, 15000},
}

// Missed describes each floor, ceiling and load target that so many passing runs of one kind have
// missed. The kind of a whole run is "".
func Missed(kind string, n *counts.Counts, runs uint64) (missed []string) {
	if runs < MinRuns {
		return nil
	}
	require := func(met bool, format string, args ...any) {
		if !met {
			missed = append(missed, cmp.Or(kind, "whole")+" runs: "+fmt.Sprintf(format, args...))
		}
	}
	floors := Floors
	if kind != "" {
		floors = slices.Concat(restFloors, focusFloors[kind])
	}
	complete := runs - min(n.Exemptions[LostCluster.Name], runs) // the others lack most phases
	for _, f := range floors {
		name := Term(string(f.Check))
		verdicts, skips := n.Verdicts[string(f.Check)], n.Skips[string(f.Check)]
		require(verdicts*1000 >= f.Verdicts*complete,
			"%s: %d verdicts in %d runs, below %d per 1,000", name, verdicts, complete, f.Verdicts)
		require(verdicts*100 >= f.Percent*(verdicts+skips),
			"%s: %d verdicts and %d skips, below %d%%", name, verdicts, skips, f.Percent)
	}
	for _, e := range Exemptions {
		used := min(n.Exemptions[e.Name], runs) // n includes the failed runs
		require(used*1000 <= e.ceiling(kind)*runs, "%q applied in %d of %d runs, above %d per 1,000",
			e.Name, used, runs, e.ceiling(kind))
	}
	if s, stresses := stress[kind]; stresses {
		require(s.count(n)*1000 >= s.least*runs, "%d %s in %d runs, below %d per 1,000",
			s.count(n), s.what, runs, s.least)
	}
	if kind == "" {
		require(3*n.BusyRuns >= runs, "%d of %d runs were busy, below a third", n.BusyRuns, runs)
		require(10*n.LargeRuns >= runs, "%d of %d runs were large, below a tenth", n.LargeRuns, runs)
		require(20*n.IdleFaultMillis < n.FaultMillis, "5%% or more of the fault time had no workload")
	}
	return missed
}
