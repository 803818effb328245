package sim

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// appliedInMemory holds a member to the promise that it reads no value as it applies an entry. Only
// those of older formats need that.
func (r *resident) appliedInMemory() {
	reads := r.seat.host.Disk("snap").Reads() - r.reads
	if reads == 0 || statemachine.Needs(r.applies.Data) < format.Findings {
		return
	}
	r.seat.run.fail(&Failure{Promise: "an entry is applied without a wait for the disk",
		Subject: linearizability.Subject{Entries: []uint64{r.applies.Index}},
		Story:   fmt.Sprintf("%s reads its disk %d times while it applies entry %d", r.seat.name, reads, r.applies.Index)})
}

// PutOff implements node.Observer. Such requests count as if they were not in the log. So the model
// tells if one has had an effect all the same, and the hashes tell if members don't agree on them.
func (r *resident) PutOff(index uint64, places []int) {
	c := r.seat.run.checks
	if r.seat.twistedAt > 0 || index+1 != c.next {
		return
	}
	first := len(c.log)
	for first > 0 && c.log[first-1].Index == index {
		first--
	}
	c.log = c.log[:first+len(slices.DeleteFunc(c.log[first:], func(a linearizability.Applied) bool {
		if !slices.Contains(places, int(a.Position)) {
			return false
		}
		c.putOffAgain(a)
		return true
	}))]
}

// putOffMost is how often a request may be put off. Each time its keys are contested for four times
// as long as its way has taken, and a run has not that many revisions.
const putOffMost = 4

// putOffAgain counts how often a request of the rivals was put off. Each is known by what it puts.
func (c *checks) putOffAgain(a linearizability.Applied) {
	ops := a.Request.GetTxn().GetSuccess()
	if len(ops) == 0 || !bytes.Equal(ops[0].GetRequestPut().GetKey(), rivalKey) {
		return
	}
	name := string(ops[0].GetRequestPut().GetValue())
	if c.putOff[name]++; c.putOff[name] > putOffMost {
		c.run.fail(&Failure{Promise: "a hot key starves no request",
			Subject: linearizability.Subject{Entries: []uint64{a.Index}},
			Story:   fmt.Sprintf("entry %d puts off a request that was put off %d times before", a.Index, putOffMost)})
	}
}
