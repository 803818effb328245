package runbook_test

import (
	"crypto/rand"
	"os"
	"regexp"
	"testing"

	"github.com/detcd/detcd/internal/e2e/runbook"
	"github.com/detcd/detcd/node/recovery"
)

// recoveryRun is one use of the runbook for --recover. All disasters share it, and differ only in
// the setting's keys.
type recoveryRun struct {
	*runbook.Runbook
	site *runbook.Site
	name string
}

// beginRecovery does step 1. The lost machines need no fence, as nothing restarts by itself.
func beginRecovery(s *runbook.Site) *recoveryRun {
	r := &recoveryRun{Runbook: s.Open("disaster-recovery.md#recover-the-cluster"), site: s,
		name: "r-" + rand.Text()[:8]}
	r.Step(1).Do(func() {})
	return r
}

// set does step 2 on one machine after another, as an operator with one shell does.
func (r *recoveryRun) set(keys string, machines ...*runbook.Machine) {
	r.site.T.Helper()
	r.Fill("SETTING", r.name+" "+keys)
	for _, m := range machines {
		r.Step(2).On(m)
	}
}

// interrupt ends step 2 before its restart, and then cuts the power of that machine.
func (r *recoveryRun) interrupt(m *runbook.Machine) {
	r.Step(2).InterruptAfter(1, m)
	m.Service("detcd").Kill()
}

// awaitTop waits until top shows this text at a member.
func (r *recoveryRun) awaitTop(m *runbook.Machine, text string) {
	r.site.T.Helper()
	m.Sh(`until { detcdctl --endpoints=https://127.0.0.1:2379 top 2>&1 || true; } |
		tr -s ' \n' ' ' | grep -F '` + text + `'; do sleep 0.2; done`)
}

// awaitServing waits until these members serve in the new cluster.
func (r *recoveryRun) awaitServing(machines ...*runbook.Machine) {
	r.site.T.Helper()
	for _, m := range machines {
		m.Service("detcd").Start()
		m.Sh("grep '^done " + r.name + "' /var/lib/detcd/member/RECOVERIES")
	}
}

// finish does step 3. All machines have the setting by now, so a reboot must do no harm.
func (r *recoveryRun) finish(machines []*runbook.Machine) {
	r.site.T.Helper()
	r.Reboot()
	r.Step(3).Do(func() {
		r.awaitServing(machines...)
		checkData(r.site)
	})
}

// oldData returns the directory in which a member keeps its data from before.
func (r *recoveryRun) oldData() string { return "/var/lib/detcd/before-" + r.name }

// The runbook's table has one setting for each kind of source.
func TestRecovery_ThePrintedSettingsAreValid(t *testing.T) {
	page, err := os.ReadFile("../../../docs/disaster-recovery.md")
	if err != nil {
		t.Fatal(err)
	}
	sources := map[recovery.Source]bool{}
	for _, printed := range regexp.MustCompile("`(jan-9 .*?)`").FindAllSubmatch(page, -1) {
		setting, err := recovery.Parse(string(printed[1]))
		if err != nil {
			t.Fatalf("%s: %v", printed[1], err)
		}
		sources[setting.Source] = true
	}
	if len(sources) != 3 {
		t.Errorf("the page shows only the sources %v", sources)
	}
}
