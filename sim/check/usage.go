package check

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/inspect"
)

// checkUsage runs in one of usageRunInterval runs, after every usageEntryInterval entries or more.
// The repetition tests the sums that a member caches between du queries.
const usageRunInterval, usageEntryInterval = 4, 3

// checkUsage compares the results of du and find with a range over the same view. It adds no event.
func (ps *processState) checkUsage() {
	c := ps.checks
	if c.Setup.Seed%usageRunInterval != 1 || ps.applying.Index < ps.usageCheckedAt+usageEntryInterval || ps.Failed || c.Manual {
		return
	}
	ps.usageCheckedAt = ps.applying.Index
	v := ps.Member.AcquireView()
	defer v.Release()
	ps.usageCheckedAt += uint64(v.Keys() / 10) // the check reads all keys
	all, err := v.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: true})
	access := v.Access(statemachine.MemberCaller)
	query := &inspect.UsageQuery{Separator: []byte("/"), Parts: 1, Largest: 1, Since: v.Revision() * 3 / 4}
	usage, _ := v.Usage(access, query, nil)
	found := v.Find(access, &inspect.FindQuery{Pattern: inspect.NewPattern("", false), Limit: v.Keys() + 1}, nil)
	matches := err == nil && usage.Total.Keys == int64(all.Len()) && len(found.Keys) == all.Len()
	for i := 0; matches && i < all.Len(); i++ {
		kv := all.KeyValue(i)
		matches = bytes.Equal(kv.GetKey(), found.Keys[i].Key) && kv.GetModRevision() == found.Keys[i].Mod
	}
	if !matches {
		c.Failf("du and find tell what is there",
			"at revision %d %s has %d keys (%v). du counts %d, and find returns %v",
			v.Revision(), ps.Replica.Name, v.Keys(), err, usage.Total.Keys, found.Keys)
	}
	if counted := v.CountUsage(query.Since); usage.Total != counted {
		c.Failf("du and find tell what is there",
			"at revision %d du on %s returns %+v, but a recount gives %+v",
			v.Revision(), ps.Replica.Name, usage.Total, counted)
	}
}
