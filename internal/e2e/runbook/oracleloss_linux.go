package runbook

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

type lossKind string

const (
	lostWatch lossKind = "a watch is lost"
	lostLease lossKind = "a lease is lost"
	lostLock  lossKind = "a held lock is lost"
	ghostLock lossKind = "a failed wait has left its key"
)

// loss is harm that an application recovers from. A stalled machine can cause it too, so it fails
// a run only if it repeats.
type loss struct {
	kind  lossKind
	cause error
	step  int
	after sequence // the actions since the previous check
	// inOutage is set if one of those left no quorum.
	inOutage bool
}

func (l loss) String() string {
	return fmt.Sprintf("step %d (%v): %s: %v", l.step, cmp.Or(l.after.String(), "last check"),
		l.kind, l.cause)
}

// matches compares losses of two runs. A lease expires some steps after the cause.
func (l loss) matches(other loss) bool {
	return l.kind == other.kind && (l.step == other.step || l.kind == lostLease)
}

func (l loss) follows(verbs ...string) bool {
	return slices.ContainsFunc(l.after,
		func(a action) bool { return slices.Contains(verbs, a.verb) })
}

// lossLog collects the losses between two checks.
type lossLog struct {
	mu     sync.Mutex
	losses []loss
}

func (l *lossLog) add(kind lossKind, cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.losses = append(l.losses, loss{kind: kind, cause: cause})
}

func (l *lossLog) take() []loss {
	l.mu.Lock()
	defer l.mu.Unlock()
	losses := l.losses
	l.losses = nil
	return losses
}

// recordLosses attributes new losses to the actions since the previous check.
func (o *operator) recordLosses() {
	for _, l := range o.apps.losses.take() {
		l.step = o.step
		l.after = o.unchecked
		l.inOutage = !o.outageSince.IsZero()
		if !o.excuses(l) && !slices.ContainsFunc(o.losses, l.matches) {
			o.T.Log(l)
			o.losses = append(o.losses, l)
		}
	}
	o.unchecked = nil
	o.outageSince = time.Time{}
}

// excuses reports whether a loss is deliberate, or one that neither server can prevent. For those,
// a comparison would only show where a client happened to connect, or how long an action took.
func (o *operator) excuses(l loss) bool {
	switch {
	case l.kind == lostLease || l.kind == lostLock:
		return o.hadLongOutage()
	case errors.Is(l.cause, rpctypes.ErrCompacted): // the member could not report progress
		return l.follows("kill", "wipe", "remove")
	case l.follows("regrant") && strings.Contains(l.cause.Error(), "permission denied"):
		o.requireDocumented("brief revocation")
		return true
	}
	return false
}

// hadLongOutage reports whether the quorum was lost for long enough to endanger a lease.
func (o *operator) hadLongOutage() bool {
	return !o.outageSince.IsZero() && time.Since(o.outageSince) > sessionTTL/3
}

// repeats is how many runs may try to reproduce a loss. Clients select their members at random.
const repeats = 2

// reproduce splits losses by whether another run has them too.
func reproduce(losses []loss, same func(a, b loss) bool,
	run func() []loss) (reproduced, others []loss) {
	others = losses
	for i := 0; i < repeats && len(others) > 0; i++ {
		again := run()
		var rest []loss
		for _, l := range others {
			if slices.ContainsFunc(again, func(other loss) bool { return same(l, other) }) {
				reproduced = append(reproduced, l)
			} else {
				rest = append(rest, l)
			}
		}
		others = rest
	}
	return reproduced, others
}

// judgeLosses fails the test for each loss of a run that repeats, and that etcd avoids.
func (or Oracle) judgeLosses(t *testing.T, actions string, first *operator) {
	same := loss.matches
	if or.Strict { // among many restarts, a race seldom hits the same one twice
		same = func(a, b loss) bool { return a.kind == b.kind }
	}
	repeated, _ := reproduce(first.losses, same, func() (losses []loss) {
		t.Run("again", func(t *testing.T) {
			o, _ := or.runOnce(t, actions)
			losses = o.losses
		})
		return losses
	})
	var disputed []loss
	for _, l := range repeated {
		// etcd too leaves some keys at a stop, which must not excuse all of them.
		if l.kind == ghostLock || or.Strict {
			t.Errorf("repeated: %v", l)
		} else {
			disputed = append(disputed, l)
		}
	}
	_, differences := reproduce(disputed, loss.matches, func() []loss {
		return lossesOnEtcd(t, first.done, disputed)
	})
	for _, l := range differences {
		t.Errorf("repeated, but not on etcd: %v", l)
	}
}

// lossesOnEtcd runs the actions up to the last disputed loss.
func lossesOnEtcd(t *testing.T, actions sequence, disputed []loss) []loss {
	last := slices.MaxFunc(disputed, func(a, b loss) int { return a.step - b.step })
	o, err := runOnEtcd(t, actions[:min(last.step, len(actions))], true)
	if err == nil {
		return o.losses
	}
	// Without a verdict, only the losses despite a quorum count.
	t.Logf("etcd fails at step %d: %v", o.step, err)
	for _, l := range disputed {
		if l.inOutage && l.step >= o.step {
			o.losses = append(o.losses, l)
		}
	}
	return o.losses
}
