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
// A stale linearizable read, a lost write or a reused revision fails the test, regardless of etcd.
// After each action the members that an operator of etcd expects to serve must do so, and etcd's
// procedures must lead to one cluster in the end. If not, the same actions run on etcd. If etcd does
// better, the test fails, unless a documented refusal was the cause and its advice recovers the
// cluster.
//
// Applications run meanwhile: caches, registrations, mutexes and elections. A silently stale cache,
// or a lock that is stuck or has two holders, fails the test. If an application loses a watch,
// lease or held lock, the actions run again. A loss that repeats fails the test, unless etcd has it
// too or docs/differences.md lists it. So does the key of a wait that a graceful stop has failed.
// A restore or a forced start restarts the applications.
type Oracle struct {
	// Previous is a directory with the release from which machines are upgraded. If it is empty, an
	// upgrade is a restart.
	Previous string
	// Strict fails a run that gets stuck or repeats a loss, even if etcd does too.
	Strict bool
}

// Run runs a sequence, such as one of DrawSequence. It returns the documented refusals that
// occurred. It skips the test if both servers get stuck, as that proves nothing.
func (or Oracle) Run(t *testing.T, actions string) (seen []string) {
	o, seen := or.runOnce(t, actions)
	or.judgeLosses(t, actions, o)
	return seen
}

func (or Oracle) runOnce(t *testing.T, actions string) (o *operator, seen []string) {
	o = newOperator(t, "detcd")
	o.runsApps = true
	todo := o.mountDisks(parseSequence(actions))
	for _, a := range todo {
		if a.verb == "upgrade" && or.Previous != "" {
			o.Machine(a.machine).Install(or.Previous)
			o.services[a.machine].outdated = true
		}
	}
	defer func() { t.Logf("sequence: %v", o.done) }()
	for ; len(todo) > 0; todo = o.remainingOrCleanup(todo) {
		a := todo[0]
		todo = todo[1:]
		o.done = append(o.done, a)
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
		// Without applications, so that their failure on etcd excuses no outage of detcd.
		_, errEtcd := runOnEtcd(t, o.done, false)
		if errEtcd == nil || or.Strict || len(seen) > 0 || o.ledger.err() != nil {
			t.Fatalf("%v: %v\netcd's error: %v", a, errors.Join(err, o.ledger.err()), errEtcd)
		}
		for _, l := range o.losses {
			t.Logf("not judged: %v", l)
		}
		t.Skipf("%v: %v\netcd does no better: %v", a, err, errEtcd)
	}
	if err := errors.Join(o.stopApplications(), o.checkOneCluster()); err != nil {
		t.Fatalf("final check: %v", err)
	}
	o.stopAll()
	return o, seen
}

func (o *operator) remainingOrCleanup(todo sequence) sequence {
	if len(todo) == 0 {
		return o.expected.cleanup()
	}
	return todo
}

// RunOnEtcd runs a sequence on stock etcd, and returns the error of the first action that fails.
func RunOnEtcd(t *testing.T, actions string) error {
	_, err := runOnEtcd(t, parseSequence(actions), true)
	return err
}

func runOnEtcd(t *testing.T, actions sequence, runsApps bool) (o *operator, err error) {
	o = &operator{} // in case -run excludes the subtest
	t.Run("etcd", func(t *testing.T) {
		o = newOperator(t, "etcd")
		o.runsApps = runsApps
		err = o.doAll(o.mountDisks(actions)...)
		if err == nil {
			err = o.stopApplications()
		}
	})
	return o, err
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
		o.requireDocumented("| `" + r.message + "`")
		return &r
	}
	return nil
}

// requireDocumented keeps the oracle from accepting a difference that users are not told about.
func (o *operator) requireDocumented(text string) {
	page, err := os.ReadFile("../../../docs/differences.md")
	o.must(err)
	if !strings.Contains(string(page), text) {
		o.T.Errorf("docs/differences.md lacks %q", text)
	}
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
