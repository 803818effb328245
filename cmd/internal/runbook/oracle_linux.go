package runbook

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// Oracle runs an operator's actions on detcd, and compares with stock etcd if they get stuck.
//
// A stale linearizable read or a lost write fails the test, regardless of etcd. After each action
// the members that an operator of etcd expects to serve must do so, and etcd's procedures must lead
// to one cluster in the end. If not, the same actions run on etcd. If etcd does better, the test
// fails, unless a documented refusal was the cause and its advice recovers the cluster.
type Oracle struct {
	// Previous is a directory with the release from which machines are upgraded. If it is empty, an
	// upgrade is a restart.
	Previous string
	// Strict fails a run that gets stuck, even if etcd does too.
	Strict bool
}

// Run runs a sequence, such as one of DrawSequence. It returns the documented refusals that
// occurred. It skips the test if both servers get stuck, as that proves nothing.
func (or Oracle) Run(t *testing.T, actions string) (seen []string) {
	todo := parseSequence(actions)
	o := newOperator(t, "detcd")
	for _, a := range todo {
		if a.verb == "upgrade" && or.Previous != "" {
			o.Machine(a.machine).Install(or.Previous)
		}
	}
	var done sequence
	defer func() { t.Logf("sequence: %v", done) }()
	for ; len(todo) > 0; todo = o.remainingOrCleanup(todo) {
		a := todo[0]
		todo = todo[1:]
		done = append(done, a)
		before := o.expected
		err := o.do(a)
		if err == nil {
			continue
		}
		if isViolation(err) {
			t.Fatalf("%v: %v", a, err)
		}
		if r := o.findRefusal(a); r != nil {
			t.Logf("%v is refused: %s", a, r.message)
			seen = append(seen, r.message)
			todo = nil // the advice may change the members
			if err := r.followAdvice(o, a, before); err != nil {
				t.Fatalf("the advice of %q does not help: %v", r.message, err)
			}
			continue
		}
		errEtcd := RunOnEtcd(t, done.String())
		if errEtcd == nil || or.Strict || len(seen) > 0 || o.ledger.err() != nil {
			t.Fatalf("%v: %v\netcd's error: %v", a, errors.Join(err, o.ledger.err()), errEtcd)
		}
		t.Skipf("%v: %v\netcd does no better: %v", a, err, errEtcd)
	}
	if err := o.checkOneCluster(); err != nil {
		t.Fatalf("final check: %v", err)
	}
	return seen
}

func (o *operator) remainingOrCleanup(todo sequence) sequence {
	if len(todo) == 0 {
		return o.expected.cleanup()
	}
	return todo
}

// RunOnEtcd runs a sequence on stock etcd, and returns the error of the first action that fails.
func RunOnEtcd(t *testing.T, actions string) (err error) {
	t.Run("etcd", func(t *testing.T) { err = newOperator(t, "etcd").doAll(parseSequence(actions)...) })
	return err
}

func (o *operator) doAll(actions ...action) error {
	for _, a := range actions {
		if err := o.do(a); err != nil {
			return fmt.Errorf("%v: %w", a, err)
		}
	}
	return nil
}

// refusal is a safety check that detcd has and etcd does not.
type refusal struct {
	// message is in the server log, and in the table of refusals in docs/differences.md.
	message string
	// advice is in the same log line, and followAdvice carries it out.
	advice       string
	followAdvice func(o *operator, refused action, before expectation) error
	// verbs are the actions that may trigger it.
	verbs []string
}

var refusals = []refusal{{
	message:      "ignoring --force-new-cluster",
	advice:       "start once without --force-new-cluster, and then with it",
	followAdvice: (*operator).forceAgain,
	verbs:        []string{"force"},
}, {
	message:      "its snapshots are in the way",
	advice:       "move /var/lib/detcd away",
	followAdvice: (*operator).wipeJoiner,
	verbs:        []string{"add", "restart"},
}, {
	message:      "does not count until a leader has admitted it",
	advice:       "Start or reconnect",
	followAdvice: (*operator).regainQuorum,
	verbs:        []string{"restart"},
}}

// findRefusal returns the refusal that a member has logged since an action, or nil. If the member
// does not serve, it must have logged the refusal repeatedly.
func (o *operator) findRefusal(a action) *refusal {
	for _, r := range refusals {
		if !slices.Contains(r.verbs, a.verb) || o.refusingService(r.message, r.advice) == nil {
			continue
		}
		page, err := os.ReadFile("../../../docs/differences.md")
		o.must(err)
		if !strings.Contains(string(page), "| `"+r.message+"`") {
			o.T.Errorf("docs/differences.md has no row for the refusal %q", r.message)
		}
		return &r
	}
	return nil
}

func (o *operator) refusingService(message, advice string) *supervised {
	for _, i := range o.expected.where(expectedMachine.healthy) {
		svc := o.services[i]
		times := 0
		for line := range strings.Lines(svc.Machine.asPrinted(svc.Log()[svc.logOffset:])) {
			if strings.Contains(line, message) && strings.Contains(line, advice) {
				times++
			}
		}
		if times > 1 || times == 1 && o.ledger.put(svc.Service) == nil {
			return svc
		}
	}
	return nil
}

func (o *operator) forceAgain(force action, _ expectation) error {
	svc := o.services[force.machine]
	o.setEnabled(svc, false)
	from := len(svc.Log())
	o.setEnabled(svc, true)
	o.Eventually("start without the flag", func() error {
		if !strings.Contains(svc.Log()[from:], "starting member") {
			return errors.New("it has not started")
		}
		return nil
	})
	return o.do(force)
}

func (o *operator) wipeJoiner(refused action, before expectation) error {
	o.killAndWipe(o.refusingService("its snapshots are in the way", ""), ".")
	if refused.verb == "restart" && !before.hasQuorum() {
		return o.regainQuorum(refused, before)
	}
	return o.await(o.checkServing)
}

// regainQuorum starts the stopped voters. If the admitted ones are too few, the quorum is lost.
func (o *operator) regainQuorum(_ action, before expectation) error {
	survivors := before.where(expectedMachine.isVoterWithData)
	admitted := before.count(func(m expectedMachine) bool { return m.votes() && m.disk != unused })
	if 2*len(survivors) <= admitted {
		return o.forceAgain(action{verb: "force", machine: survivors[0]}, before)
	}
	for _, i := range survivors {
		o.expected = o.expected.after(action{verb: "restart", machine: i})
		o.setEnabled(o.services[i], true)
	}
	return o.await(o.checkServing)
}
