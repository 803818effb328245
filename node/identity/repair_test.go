package identity

import "testing"

// allRepairFacts yields every combination of the inputs.
func allRepairFacts(yield func(RepairFacts) bool) {
	for bits := range 16 {
		for disk := Intact; disk <= Damaged; disk++ {
			for own := Unlisted; own <= Started; own++ {
				for other := Unlisted; other <= Started; other++ {
					f := RepairFacts{
						Enabled:  bits&1 != 0,
						Lost:     bits&2 != 0,
						Answered: bits&4 != 0,
						Claimed:  bits&8 != 0,
						Disk:     disk,
						Own:      own,
						Other:    other,
					}
					if !yield(f) {
						return
					}
				}
			}
		}
	}
}

func TestDecideRepair_EveryCombination(t *testing.T) {
	// For an empty disk, by Own and Other. Where the result is Open, Lost makes it ReplaceOwn.
	// A claimed id is never given up for an unstarted one.
	empty := [3][3]RepairAction{
		Unlisted:  {Unlisted: Open, Unstarted: JoinOther, Started: ReplaceOther},
		Unstarted: {Unlisted: Open, Unstarted: JoinOther, Started: ReplaceOther},
		Started:   {ReplaceOwn, ReplaceOwn, ReplaceOwn},
	}
	for f := range allRepairFacts {
		want := Open
		switch {
		case !f.Enabled:
		case f.Disk == Damaged:
			want = map[bool]RepairAction{false: Retry, true: ReplaceOwn}[f.Answered]
		case f.Disk == Empty && f.Answered:
			want = empty[f.Own][f.Other]
			if want == JoinOther && f.Claimed {
				want = Open
			}
			if want == Open && f.Lost {
				want = ReplaceOwn
			}
		}
		got := DecideRepair(f)
		if got != want {
			t.Errorf("%+v: action %d, want %d", f, got, want)
		}
		// Only ReplaceOwn lets the cluster check that it has what the disk holds.
		if f.Disk != Empty && (got == JoinOther || got == ReplaceOther) {
			t.Errorf("%+v: data is given up without a check of its history", f)
		}
	}
}
