package sim

import (
	"bytes"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine"
)

// surveyedRuns is the part of all runs, and surveyedEntries the part of the entries in these, after
// which a member is asked what du and find ask. It keeps sums from one question to the next.
const surveyedRuns, surveyedEntries = 4, 3

// survey holds the answers to what a range of all keys says of the same view. It is no event.
func (r *resident) survey() {
	run := r.seat.run
	if run.setup.Seed%surveyedRuns != 1 || r.applies.Index < r.surveyed+surveyedEntries || r.failed || run.byHand {
		return
	}
	r.surveyed = r.applies.Index
	v := r.member.AcquireView()
	defer v.Release()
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
		run.fail(&Failure{Promise: "du and find tell what is there", Story: fmt.Sprintf(
			"at revision %d %s has %d keys (%v). du counts %d, and find tells %v",
			v.Revision(), r.seat.name, v.Keys(), err, usage.Total.Keys, found.Keys)})
	}
	if counted := v.CountUsage(query.Since); usage.Total != counted {
		run.fail(&Failure{Promise: "du and find tell what is there", Story: fmt.Sprintf(
			"at revision %d du on %s tells %+v. Counted anew, it is %+v",
			v.Revision(), r.seat.name, usage.Total, counted)})
	}
}
