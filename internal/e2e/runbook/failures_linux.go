package runbook

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/acktest"
)

// OldKey is a key that only the data that is set aside may have.
const OldKey = "only-in-the-old-data"

// rebootWindow is long enough for a bootstrap or an election.
const rebootWindow = 5 * time.Second

// onWithFailures runs a step that first fails on all machines, and then on all but the first.
func (s *Step) onWithFailures(machines []*Machine) (output string) {
	r := s.runbook
	text := strings.ReplaceAll(strings.Join(s.commands, "\n"), "systemctl show", "")
	r.fail()
	if r.setAside && len(machines) > 1 && !strings.Contains(text, "systemctl") { // may need a quorum
		output = s.on(machines[:1])
		machines = machines[1:]
		r.fail()
	}
	output += s.on(machines)
	r.setAside = r.setAside || strings.Contains(text, "set-aside") || strings.Contains(text, "prepare.sh")
	return output
}

// Reboot restarts all machines, in a run with Site.PlantFailures. None may then serve old or empty
// data.
func (r *Runbook) Reboot() {
	if r.site.PlantFailures {
		r.reboot()
	}
}

// fail stands for a step that fails, after which the machines reboot.
func (r *Runbook) fail() {
	if r.setAside {
		r.reboot()
	}
}

// reboot ends by stopping the units that were not running, so that the runbook can go on.
func (r *Runbook) reboot() {
	s := r.site
	s.T.Helper()
	var units Cluster
	for _, m := range s.Machines(1, 2, 3) {
		for _, svc := range []*Service{m.Service("etcd"), m.Service("detcd")} {
			if svc.Get("ETCD_LISTEN_CLIENT_URLS") != "" {
				units = append(units, svc)
			}
		}
	}
	var running Cluster
	for _, svc := range units {
		if svc.IsRunning() {
			running = append(running, svc)
			continue
		}
		_, err := os.Stat(svc.Get("ETCD_DATA_DIR") + "/member")
		defer svc.undoReboot(err != nil)
	}
	// Where etcd and detcd have the same ports, the one that was running gets them again.
	serving := slices.DeleteFunc(slices.Clone(running), func(se *Service) bool {
		return se.Get("ETCD_RECOVER") != "" && !se.wasReady() // it may wait for a later step
	})
	running.Kill()
	if len(serving) > 0 {
		serving.Start()
	}
	for _, svc := range units {
		svc.stubActive.Store(false)
		s.must(svc.start(false))
	}
	for end := time.Now().Add(rebootWindow); time.Now().Before(end); time.Sleep(time.Second / 2) {
		units.concurrently((*Service).checkServesNoWrongData)
	}
}

// undoReboot stops a unit. As the manual says, a directory that was empty is set aside again,
// unless its member has joined.
func (se *Service) undoReboot(wasEmpty bool) {
	se.Kill()
	if wasEmpty && !se.wasReady() {
		se.Machine.Sh(fmt.Sprintf("detcdutl set-aside --data-dir=%s --wal-dir=%s",
			se.Get("ETCD_DATA_DIR"), se.Get("ETCD_WAL_DIR")))
	}
}

func (se *Service) checkServesNoWrongData() (violation error) {
	if !se.IsRunning() {
		return nil
	}
	acked := se.Machine.site.Writer.acked.Writes()
	// A member that does not respond serves nothing.
	_ = se.call("root", func(ctx context.Context, client *clientv3.Client) error {
		response, err := client.Txn(ctx).Then(clientv3.OpGet(OldKey),
			clientv3.OpGet(prefix, clientv3.WithPrefix())).Commit()
		if err != nil {
			return err
		}
		if response.Responses[0].GetResponseRange().Count > 0 {
			violation = fmt.Errorf("%v serves the old data", se)
		} else if err := acktest.Check(acked, response.Responses[1].GetResponseRange().Kvs); err != nil {
			violation = fmt.Errorf("%v: %w", se, err)
		}
		return nil
	})
	return violation
}
