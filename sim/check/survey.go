package check

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine"
)

// surveyedRuns is the part of all runs, and surveyedEntries the part of the entries in these, after
// which a member is asked what du and find ask. It keeps sums from one question to the next.
const surveyedRuns, surveyedEntries = 4, 3

// survey holds the answers to what a range of all keys says of the same view. It is no event.
func (r *life) survey() {
	run := r.checks
	if run.Setup.Seed%surveyedRuns != 1 || r.applies.Index < r.surveyed+surveyedEntries || r.Failed || run.ByHand {
		return
	}
	r.surveyed = r.applies.Index
	v := r.Member.AcquireView()
	defer v.Release()
	r.surveyed += uint64(v.Keys() / 10) // a survey reads all keys
	all, err := v.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: true})
	may := v.Access(statemachine.Itself)
	query := &statemachine.UsageQuery{Separator: []byte("/"), Parts: 1, Largest: 1, Since: v.Revision() * 3 / 4}
	usage, _ := v.Usage(may, query, nil)
	found := v.Find(may, &statemachine.FindQuery{Pattern: statemachine.NewPattern("", false), Limit: v.Keys() + 1}, nil)
	right := err == nil && usage.Total.Keys == int64(all.Len()) && len(found.Keys) == all.Len()
	for i := 0; right && i < all.Len(); i++ {
		kv := all.KeyValue(i)
		right = bytes.Equal(kv.GetKey(), found.Keys[i].Key) && kv.GetModRevision() == found.Keys[i].Mod
	}
	if !right {
		run.Failf("du and find tell what is there",
			"at revision %d %s has %d keys (%v). du counts %d, and find tells %v",
			v.Revision(), r.Seat.Name, v.Keys(), err, usage.Total.Keys, found.Keys)
	}
	if counted := v.CountUsage(query.Since); usage.Total != counted {
		run.Failf("du and find tell what is there",
			"at revision %d du on %s tells %+v. Counted anew, it is %+v",
			v.Revision(), r.Seat.Name, usage.Total, counted)
	}
}
