package runbook_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/runbook"
)

func TestMigrationWithAShadow(t *testing.T) {
	runbook.Long(t) // TestRollbackByExport begins with it
	withEachEtcd(t, runbook.Debian, (*migration).withShadow)
}

func (s *migration) withShadow(interrupted bool) {
	m := s.machines
	r := s.Open("migration.md#migrate-with-a-shadow")
	r.Step(1).On(m...)
	r.Step(2).On(m...)
	if s.version == "3.4" {
		// It may be frozen only without authentication. Client certificates still protect it.
		s.Eventually("status names the obstacle", func() error {
			out, _ := m[0].Try("detcdctl --endpoints=https://10.0.0.1:12379 follow status")
			if !strings.Contains(out, "docs/migration.md") {
				return errors.New(out)
			}
			return nil
		})
		s.refuses(cutOver+"10.0.0.1 10.0.0.2 10.0.0.3", "not ready")
		m[1].Sh("detcdctl auth disable")
		defer m[1].Sh("detcdctl auth enable")
		s.detcd.Stop()
		s.detcd.Set("ETCD_FOLLOW_COMPARE_INTERVAL=10s") // users are copied at this interval
		s.detcd.Start()
	}
	r.Step(3).Until(m[0])
	s.Writer.Await(10)
	s.detcd.Set("ETCD_MAX_TXN_OPS=200") // a setting that the cut-over must keep
	s.detcd.Start()                     // waits for the slowest member
	if interrupted {
		s.detcd[2].Stop()
		s.refuses(cutOver+"10.0.0.1 10.0.0.2 10.0.0.3", "start all members")
		s.detcd[2].Start()
		m[1].Sh("sed -i 's/^# end/#end/' /etc/default/detcd")
		s.refuses(cutOver+"10.0.0.1 10.0.0.2 10.0.0.3", "lacks the two comments")
		m[1].Sh("sed -i 's/^#end/# end/' /etc/default/detcd")
		const stub = "/usr/share/doc/detcd/deploy/systemd/etcd-stub.conf"
		m[1].Sh("mv " + stub + "{,.away}")
		s.refuses(cutOver+"10.0.0.1 10.0.0.2 10.0.0.3", "Copy it there")
		m[1].Sh("mv " + stub + "{.away,}")
		s.interruptCutOver(r.Step(4), "*SIGKILL*")
		s.etcd.Kill()
		s.abortCutOver()
		r.Step(3).Until(m[0])
		s.interruptCutOver(r.Step(4), "*SIGKILL*")
		s.interruptCutOver(r.Step(4), "*10.0.0.2?sed?-i*")
	}
	// The first attempt to kill etcd on m3 fails.
	m[0].Sh(`ssh() { [[ $* = *10.0.0.3*SIGKILL* ]] && mkdir /tmp/once && return 255
		runbook_ssh "$@"; }`)
	r.Step(4).On(m[0])
	for i, v := range s.detcd {
		for _, name := range []string{"ETCD_ADVERTISE_CLIENT_URLS", "ETCD_LISTEN_PEER_URLS"} {
			if got, want := v.Get(name), s.etcd[i].Get(name); got != want {
				s.T.Errorf("%v has %s=%s, and etcd had %s", v, name, got, want)
			}
		}
		if v.Get("ETCD_MAX_TXN_OPS") == "" {
			s.T.Errorf("%v has lost a setting", v)
		}
		m[i].Sh("systemctl restart etcd") // as for a unit that depends on it
		if s.etcd[i].IsRunning() {
			s.T.Errorf("%v has started", s.etcd[i])
		}
	}
	s.refuses("bash /usr/share/doc/detcd/deploy/systemd/prepare.sh", "already been replaced")
	s.refuses("bash /usr/share/doc/detcd/deploy/systemd/cleanup.sh", "is still replaced")
	r.Step(5).Do(func() { s.verify(s.detcd) })
	s.checkCertificates()
}

// checkCertificates checks that detcd requires them as etcd did, and survives their renewal.
func (s *migration) checkCertificates() {
	s.machines[0].Sh("detcdctl get k")
	s.refuses("env -u ETCDCTL_CERT -u ETCDCTL_KEY detcdctl get k", "deadline exceeded")
	s.machines[2].Renew()
	s.machines[2].Sh("systemctl restart detcd")
}

// The operator's changes make detcd accept what etcd refuses.
func TestCutOver_ComparesAccess(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(site *runbook.Site) {
		s := bootstrapEtcd(site, "3.7", runbook.Flags, nil)
		m := s.machines
		r := s.Open("migration.md#migrate-with-a-shadow")
		r.Step(1).On(m...)
		r.Step(2).On(m...)
		edit := func(script string) {
			s.detcd.Start()
			m[1].Sh("sed -i '" + script + "' /etc/default/detcd; systemctl restart detcd")
			r.Step(3).Until(m[0])
		}
		const run = cutOver + "10.0.0.1 10.0.0.2 10.0.0.3"
		edit(`s/^ETCD_\(CLIENT_CERT_AUTH\|TRUSTED_CA\)/#&/`)
		s.refuses(run, "accepts a connection without a certificate at the client port")
		s.Writer.Await(10) // etcd is not frozen
		// The shadow's own URLs hide this one until the move.
		edit(`s/^#ETCD/ETCD/; s|^ETCD_LISTEN_CLIENT_URLS=.*:2379|&,http://127.0.0.1:4001|`)
		s.refuses(run, "accepts plain HTTP at the client port")
		s.Use(s.detcd)
		s.Writer.Await(10) // the move has finished
		m[1].Sh(`sed -i 's|,http://127.0.0.1:4001||' /etc/default/detcd`)
		r.Step(4).On(m[0])
		r.Step(5).Do(func() { s.verify(s.detcd) })
	})
}

// The operator gives up before the cut-over.
func TestAbandonedShadow(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(site *runbook.Site) {
		s := bootstrapEtcd(site, "3.7", runbook.Debian, nil)
		for _, m := range s.machines {
			m.Sh("bash /usr/share/doc/detcd/deploy/systemd/prepare.sh")
		}
		m := s.machines[0]
		m.Sh("systemctl stop etcd; mv /var/lib/etcd/default /var/lib/detcd/etcd")
		m.Sh("ln -s /var/lib/detcd/etcd /var/lib/etcd/default; systemctl start etcd")
		s.refuses("bash /usr/share/doc/detcd/deploy/systemd/cleanup.sh", "inside one of detcd's")
		m.Sh("systemctl stop etcd; rm /var/lib/etcd/default")
		m.Sh("mv /var/lib/detcd/etcd /var/lib/etcd/default; systemctl start etcd")
		s.cleanUp()
		s.cleanUp()
	})
}

// interruptCutOver kills the script before the first ssh command that matches a shell pattern.
func (s *migration) interruptCutOver(step *runbook.Step, pattern string) {
	m := s.machines[0]
	m.Sh(`ssh() { [[ $* != ` + pattern + ` ]] || { echo ssh hangs; sleep 600; }; runbook_ssh "$@"; }`)
	job := step.Start(m)
	job.Await("ssh hangs")
	job.Kill()
	m.Sh(`ssh() { runbook_ssh "$@"; }`)
}

func (s *migration) abortCutOver() {
	r := s.Open("migration.md#abort-a-cut-over")
	abort := r.Step(1).Start(s.machines[0])
	abort.Await("Clearing the source's alarm")
	r.Step(2).On(s.machines...)
	abort.Wait()
	s.Writer.Await(10)
}

// The operator skips the step that sets the first migration's data aside.
func TestSecondMigrationOnStaleData(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(site *runbook.Site) {
		s := bootstrapEtcd(site, "3.7", runbook.Debian, nil)
		m := s.machines
		s.withShadow(false)
		m[0].Sh("detcdctl follow promote --yes | grep 'Promoted earlier'")
		s.refuses(cutOver+"10.0.0.1 10.0.0.2", "the address of each member")
		s.refuses(cutOver+"10.0.0.1 10.0.0.2 10.0.0.9", "Check that ssh")
		for _, v := range s.detcd { // frees etcd's peer port
			changePeerURL(site, v, "https://"+v.Machine.IP+":12380", m...)
		}
		s.rollBackByExport(false)
		for _, machine := range m {
			machine.Sh("mv /etc/default/detcd{.rolled-back,}")
			machine.Sh("mv /var/lib/detcd/set-aside-1/* /var/lib/detcd; sed -i s/:2379/:12379/ /etc/default/detcd")
		}
		s.detcd.Set("ETCD_FOLLOW=https://10.0.0.1:2379,https://10.0.0.2:2379,https://10.0.0.3:2379")
		s.detcd.Start()
		const follow = "ETCDCTL_ENDPOINTS=https://10.0.0.1:12379 detcdctl --command-timeout=20s follow "
		s.refuses(follow+"status", "promoted earlier")
		s.refuses(follow+"promote --yes", "promoted earlier")
		s.refuses(cutOver+"10.0.0.1 10.0.0.2 10.0.0.3", "promoted earlier")
		s.etcd.Stop()
		s.refuses(cutOver+"10.0.0.1 10.0.0.2 10.0.0.3", "promoted earlier")
		s.etcd.Start()
		s.Check()
		s.withShadow(false)
	})
}

const cutOver = "bash /usr/share/doc/detcd/deploy/systemd/cutover.sh "

// refuses expects a command on the first machine to fail with a text.
func (s *migration) refuses(command, text string) {
	s.T.Helper()
	out, err := s.machines[0].Try(command)
	if err == nil || !strings.Contains(out, text) {
		s.T.Fatalf("%s did not fail with %q:\n%s", command, text, out)
	}
}

func TestMigrationBySnapshot(t *testing.T) {
	runbook.Long(t) // TestRollbackBySnapshot begins with it
	withEachEtcd(t, runbook.Debian, (*migration).bySnapshot)
}

func (s *migration) bySnapshot(interrupted bool) {
	m := s.machines
	r := s.Open("migration.md#migrate-by-snapshot")
	r.Step(1).On(m...)
	r.Step(2).Do(s.Writer.Pause)
	if interrupted {
		r.Step(3).InterruptAfter(2, m[0])
	}
	r.Step(3).On(m[0])
	r.Step(4).On(m...)
	if interrupted {
		r.Step(5).KillOnceExists("/var/lib/detcd/member", m[1])
		m[1].Sh(setAside)
	}
	r.Step(5).On(m...)
	r.Step(6).On(m...)
	for _, machine := range m {
		r.Step(7).Until(machine)
	}
	r.Step(8).Do(func() { s.verify(s.detcd) })
	s.checkCertificates()
}

// Services stand in for the static pods: no kubelet runs.
func TestMigrationOfKubeadm(t *testing.T) {
	runbook.Long(t)
	withEachEtcd(t, runbook.Debian, func(s *migration, interrupted bool) {
		m := s.machines
		s.layOutAsKubeadm()
		r := s.Open("migration.md#kubeadm-with-three-control-planes")
		r.Step(1).Do(s.Writer.Pause)
		if interrupted {
			r.Step(2).InterruptAfter(4, m[0])
		}
		r.Step(2).On(m[0])
		if out := r.Step(3).Fails(m[0]); !strings.Contains(out, "stop the member first") {
			s.T.Errorf("beside a running etcd, the step printed %s", out)
		}
		s.etcd.Stop()
		for _, node := range m { // an import on each node would create three clusters
			out, err := node.Try("detcdutl import --from /var/lib/etcd --data-dir /var/lib/own")
			if err == nil || !strings.Contains(out, "--initial-cluster is required") {
				s.T.Errorf("the import on %s was not refused: %s", node.Name, out)
			}
			node.Sh("test ! -e /var/lib/own")
		}
		r.Step(3).On(m...)
		if interrupted {
			r.Step(4).KillOnceExists("/var/lib/etcd/member", m[2])
			r.Step(3).On(m[2])
		}
		r.Step(4).On(m...)
		m[2].Sh("detcdutl snapshot status /var/lib/etcd/set-aside-1/member/snap/db")
		r.Step(5).Do(func() {
			for _, node := range m {
				node.Sh("cp /etc/default/etcd /etc/default/detcd")
			}
			s.detcd.Set("ETCD_INITIAL_CLUSTER_STATE=existing")
			s.detcd.Start()
		})
		r.Step(6).Do(func() { s.verify(s.detcd) })
	}, "ETCD_DATA_DIR=/var/lib/etcd")
}

// layOutAsKubeadm adds kubeadm's certificate paths and flags: each node's --initial-cluster lists
// only itself and the nodes that joined before it.
func (s *migration) layOutAsKubeadm() {
	var peers []string
	for i, m := range s.machines {
		peers = append(peers, fmt.Sprintf("%s=https://%s:2380", m.Name, m.IP))
		s.etcd[i].Set("ETCD_INITIAL_CLUSTER=" + strings.Join(peers, ","))
		m.Sh(`mkdir -p /etc/kubernetes/pki/etcd
			cp /etc/detcd/ca.pem /etc/kubernetes/pki/etcd/ca.crt
			cp /etc/detcd/client.pem /etc/kubernetes/pki/etcd/healthcheck-client.crt
			cp /etc/detcd/client.key /etc/kubernetes/pki/etcd/healthcheck-client.key`)
	}
	s.etcd[1:].Set("ETCD_INITIAL_CLUSTER_STATE=existing")
}

// verify ends a runbook. The new cluster then takes writes, which the old one's data lacks.
func (s *migration) verify(c runbook.Cluster) {
	s.Use(c)
	r := s.Open("migration.md#verify-the-cluster")
	r.Step(1).Until(s.machines[0])
	r.Step(2).Until(s.machines[0])
	s.Writer.Resume()
	s.Writer.Await(10)
}
