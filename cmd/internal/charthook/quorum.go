package charthook

import (
	"errors"
	"fmt"
	"strings"
)

// change is what an upgrade does to the members.
type change struct {
	// from and to are the numbers of members.
	from, to int
	// restarts is set if the pod template changes, as it does with the number.
	restarts bool
	// recovers is set if the upgrade begins a recovery.
	recovers bool
	// editsRecovery is set if that has the previous one's name, and other values.
	editsRecovery bool
	rollsBack     bool
	bootstrapped  bool
}

func majority(of int) int { return of/2 + 1 }

func count(ready []bool) (n int) {
	for _, ok := range ready {
		if ok {
			n++
		}
	}
	return n
}

// hasQuorum relies on the linearizable read of a readiness probe. A count of the pods would be
// wrong while some are learners.
func hasQuorum(ready []bool) bool { return count(ready) > 0 }

// checkQuorum returns an error if c needs a quorum that is missing, or would lose the present one.
// ready has the c.from current pods.
func (r *Release) checkQuorum(c change, ready []bool) error {
	resizes := c.from != c.to
	isDown := !hasQuorum(ready)
	switch {
	case c.editsRecovery && !isDown:
		return errors.New("the members serve, so this recovery may have run, and they would not " +
			"restart with other values. Clear recovery.name and recovery.from, or use a new name")
	case c.recovers && c.rollsBack && !isDown:
		return errors.New("that revision has a recovery, which would replace the cluster if it " +
			"has not run. Upgrade to those values without the recovery instead")
	case !resizes && (isDown || c.recovers), isDown && !c.bootstrapped:
		return nil // the upgrade may be the repair
	case isDown:
		return fmt.Errorf("scaling from %d to %d members needs a quorum, and %s. Keep replicas=%d "+
			"until the cluster is repaired or recovered", c.from, c.to, r.unready(ready), c.from)
	case c.to < c.from && count(ready[:c.to]) < majority(c.to),
		c.to > c.from && c.from > 1 && count(ready) < majority(c.from+1), // the strict check
		resizes && restartLosesQuorum(ready, c.to):
		return fmt.Errorf("scaling from %d to %d members would lose quorum, as %s. Repair that first",
			c.from, c.to, r.unready(ready))
	case c.restarts && restartLosesQuorum(ready, c.to):
		return fmt.Errorf("restarting the members would lose quorum, as %s. Repair that first. If "+
			"this upgrade is the repair, accept a short outage with `helm upgrade --no-hooks`",
			r.unready(ready))
	}
	return nil
}

// restartLosesQuorum reports whether a rolling update of n pods stops a member that the quorum
// needs. A StatefulSet replaces the last pod first, and waits only for those that it has replaced
// or added. A sole member has no other way to restart.
func restartLosesQuorum(ready []bool, n int) bool {
	down := 0 // among the pods before the one that restarts
	for _, ok := range ready[:min(n, len(ready))] {
		if !ok {
			down++
		} else if n > 1 && n-down-1 < majority(n) {
			return true
		}
	}
	return false
}

// unready names the pods that are not ready, as a clause.
func (r *Release) unready(ready []bool) string {
	var pods []string
	for i, ok := range ready {
		if !ok {
			pods = append(pods, r.pod(i))
		}
	}
	if len(pods) == 1 {
		return pods[0] + " is not ready"
	}
	return strings.Join(pods, ", ") + " are not ready"
}
