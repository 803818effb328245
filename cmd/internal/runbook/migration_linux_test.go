package runbook_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/detcd/detcd/cmd/internal/runbook"
)

func TestMigrationWithAShadow(t *testing.T) {
	runbook.Long(t) // TestRollbackByExport begins with it
	withEachEtcd(t, (*migration).withShadow)
}

func (s *migration) withShadow(interrupted bool) {
	m := s.machines
	r := s.Open("migration.md#migrate-with-a-shadow")
	r.Step(1).On(m...)
	if s.version == "3.4" {
		// It may be frozen only without authentication. Client certificates still protect it.
		s.Eventually("status names the obstacle", func() error {
			out, _ := m[0].Try("detcdctl --endpoints=https://10.0.0.1:12379 follow status")
			if !strings.Contains(out, "docs/migration.md") {
				return errors.New(out)
			}
			return nil
		})
		m[1].Sh("detcdctl auth disable")
		defer m[1].Sh("detcdctl auth enable")
		s.detcd.Stop()
		s.detcd.Set("ETCD_FOLLOW_COMPARE_INTERVAL=10s") // users are copied at this interval
		s.detcd.Start()
	}
	r.Step(2).Until(m[0])
	s.Writer.Await(10)
	r.Step(3).On(m...)
	promote := r.Step(4).Start(m[0])
	promote.Await("Stop all members")
	if interrupted {
		promote.Interrupt()
		promote = r.Step(4).Start(m[0])
		promote.Await("Stop all members")
	}
	r.Step(5).On(m...)
	r.Step(6).Do(func() {
		promote.Await("Promoted")
		promote.Wait()
	})
	s.Use(s.detcd)
	for i := range m {
		if interrupted {
			r.Step(7).InterruptAfter(1, m[i])
		}
		r.Step(7).On(m[i])
		if got, want := s.detcd[i].ClientURL(), s.etcd[i].ClientURL(); got != want {
			s.T.Errorf("detcd serves %s, and etcd's clients use %s", got, want)
		}
	}
	s.verify(s.detcd)
}

func TestMigrationBySnapshot(t *testing.T) {
	runbook.Long(t) // TestRollbackBySnapshot begins with it
	withEachEtcd(t, (*migration).bySnapshot)
}

func (s *migration) bySnapshot(interrupted bool) {
	m := s.machines
	r := s.Open("migration.md#migrate-by-snapshot")
	r.Step(1).Do(s.Writer.Pause)
	if interrupted {
		r.Step(2).InterruptAfter(2, m[0])
	}
	r.Step(2).On(m[0])
	if interrupted {
		killWhileCreating(r.Step(3), m[1], "/var/lib/detcd")
	}
	r.Step(3).On(m...)
	r.Step(4).On(m...)
	r.Step(5).Do(func() { s.verify(s.detcd) })
}

// Services stand in for the static pods: no kubelet runs.
func TestMigrationOfKubeadm(t *testing.T) {
	runbook.Long(t)
	withEachEtcd(t, func(s *migration, interrupted bool) {
		m := s.machines
		s.layOutAsKubeadm()
		r := s.Open("migration.md#kubeadm-with-three-control-planes")
		r.Step(1).Do(s.Writer.Pause)
		if interrupted {
			r.Step(2).InterruptAfter(4, m[0])
		}
		r.Step(2).On(m[0])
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
			killWhileCreating(r.Step(4), m[2], "/var/lib/etcd")
		}
		r.Step(4).On(m...)
		r.Step(3).Fails(m[0]) // a repeated step must not replace the old data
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

// killWhileCreating kills a step as soon as dir appears, and deletes dir as the page advises.
func killWhileCreating(step *runbook.Step, m *runbook.Machine, dir string) {
	step.KillOnceExists(dir, m)
	m.Sh("rm -r " + dir)
}
