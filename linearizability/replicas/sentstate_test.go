package replicas

import "testing"

// logOf is a log whose entries, from 1 on, have these terms.
func logOf(terms ...uint64) func(uint64) uint64 {
	return func(i uint64) uint64 {
		if i > uint64(len(terms)) {
			return 0
		}
		return terms[i-1]
	}
}

func TestSentState_HoldsADiskToWhatWasSaid(t *testing.T) {
	var p SentState
	p.Voted(3, 7)
	p.Acknowledged(3, 4, logOf(1, 2, 3, 3))
	disk := func(term, vote uint64, terms ...uint64) StoredState {
		return StoredState{Term: term, Vote: vote, Last: uint64(len(terms)),
			TermOf: logOf(terms...)}
	}
	behind := disk(3, 7, 1, 2, 3, 3)
	behind.PendingConfChanges = 2
	for name, c := range map[string]struct {
		disk         StoredState
		ackedEntries bool
	}{
		"all":                          {disk(3, 7, 1, 2, 3, 3), true},
		"more":                         {disk(4, 0, 1, 2, 3, 3, 4), true},
		"a snapshot":                   {disk(3, 7, 0, 0, 0, 0, 3), true},
		"replaced by a later leader":   {disk(4, 0, 1, 2, 4), true},
		"an older term":                {disk(2, 7, 1, 2, 3, 3), false},
		"no vote":                      {disk(3, 0, 1, 2, 3, 3), false},
		"an entry less":                {disk(3, 7, 1, 2, 3), false},
		"an entry less, in later term": {disk(4, 0, 1, 2, 3), false},
		"an earlier leader's entries":  {disk(3, 7, 1, 2, 2, 2), false},
		"two changes behind":           {behind, false},
	} {
		if v := p.Check(1, c.disk); (v == nil) != c.ackedEntries {
			t.Errorf("%s: %v", name, v)
		}
		if v := p.CheckRestart(1, c.disk); (v == nil) != c.ackedEntries {
			t.Errorf("%s, at a restart: %v", name, v)
		}
	}
}

func TestCommits_AreTheSameEverywhere(t *testing.T) {
	var c Commits
	if v := c.Advanced(1, 3, 0, 3, logOf(1, 2, 3)); v != nil {
		t.Fatal(v)
	}
	if c.Advanced(2, 3, 0, 2, logOf(1, 2, 2)) != nil ||
		c.Advanced(2, 3, 2, 3, logOf(1, 2, 2)) == nil {
		t.Error("entry 2 is the same, and entry 3 is not")
	}
	if c.Elected(2, 4, 2, logOf(1, 2)) == nil || c.Elected(2, 4, 3, logOf(1, 2, 2)) == nil {
		t.Error("a leader may lack a committed entry")
	}
	if c.Elected(2, 4, 3, logOf(1, 2, 3)) != nil || c.Elected(2, 2, 2, logOf(1, 2)) != nil {
		t.Error("a leader that has all, or one of an earlier term, is refused")
	}
}

// A member may start in a term whose leader has yet to replace the end of its log.
func TestSentState_AStartAcknowledgesNothingToALaterLeader(t *testing.T) {
	var p SentState
	old := StoredState{Term: 4, Last: 4, TermOf: logOf(1, 3, 3, 3)}
	p.Started(old)
	if p.Check(1, StoredState{Term: 4, Last: 3, TermOf: logOf(1, 3, 3)}) == nil {
		t.Error("an entry may get lost")
	}
	p.Acknowledged(4, 2, logOf(1, 4))
	if v := p.Check(1, StoredState{Term: 4, Last: 2, TermOf: logOf(1, 4)}); v != nil {
		t.Error(v)
	}
	if p.Check(1, old) == nil {
		t.Error("what that leader was told may get lost")
	}
}
