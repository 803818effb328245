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

// repeats is how many more runs may confirm a loss. Clients select their members at random.
const repeats = 2

// judgeLosses fails the test for each loss of a run that repeats, and that etcd avoids.
func (or Oracle) judgeLosses(t *testing.T, actions string, first *operator) {
	var repeated []loss
	unconfirmed := first.losses
	for i := 0; i < repeats && len(unconfirmed) > 0; i++ {
		t.Run("again", func(t *testing.T) {
			again, _ := or.runOnce(t, actions)
			unconfirmed = slices.DeleteFunc(unconfirmed, func(l loss) bool {
				confirmed := slices.ContainsFunc(again.losses, l.matches)
				if confirmed {
					repeated = append(repeated, l)
				}
				return confirmed
			})
		})
	}
	for _, l := range unconfirmed {
		t.Logf("not repeated: %v", l)
	}
	etcdLosses := sync.OnceValue(func() []loss {
		losses, err := runOnEtcd(t, first.done, true)
		if err != nil {
			t.Logf("etcd excuses no loss after its error: %v", err)
		}
		return losses
	})
	for _, l := range repeated {
		// etcd too leaves some keys at a stop, which must not excuse all of them.
		if or.Strict || l.kind == ghostLock || !slices.ContainsFunc(etcdLosses(), l.matches) {
			t.Errorf("repeated: %v", l)
		} else {
			t.Logf("etcd does no better: %v", l)
		}
	}
}
