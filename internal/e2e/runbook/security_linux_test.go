package runbook_test

import (
	"fmt"
	"os/exec"
	"testing"

	"github.com/detcd/detcd/internal/e2e/runbook"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// secureAsDocumented sets up TLS and users by the manual, not by the harness's defaults.
func secureAsDocumented(s *runbook.Site, admin *runbook.Machine) runbook.Cluster {
	m := s.Machines(1, 2, 3)
	c := s.Configure("detcd", 2379, m...)
	for _, machine := range m {
		machine.Sh("rm /etc/detcd/*; sed -i -e /_FILE=/d -e /_AUTH=/d /etc/default/detcd")
	}
	m[0].Sh("export ETCDCTL_{USER,CACERT,CERT,KEY}=")
	tls := s.Open("security.md#tls")
	tls.Step(1).On(admin)
	tls.Step(2).On(admin)
	tls.Step(3).On(m...)
	tls.Step(4).On(m[0])

	auth := s.Open("security.md#authentication-and-rbac")
	auth.Fill("PASSWORD", "secret")
	for step := 1; step <= 3; step++ {
		auth.Step(step).On(m[0])
	}

	m[0].Sh("echo forgotten | detcdctl user passwd root --interactive=false")
	reset := s.Open("security.md#reset-a-lost-root-password")
	reset.Fill("PASSWORD", "secret") // the final check logs in with it
	reset.Step(1).On(admin)
	reset.Step(2).On(m[0])
	s.Use(c)
	keep := s.Open("security.md#keep-a-root-certificate")
	keep.Step(1).On(admin)
	keep.Step(2).On(admin)
	s.StartWriter()
	return c
}

func servedSerial(m *runbook.Machine) string {
	return m.Sh("openssl s_client -connect 127.0.0.1:2379 -cert $ETCDCTL_CERT -key $ETCDCTL_KEY " +
		"< /dev/null 2> /dev/null | openssl x509 -noout -serial")
}

func TestRotateCertificatesAndCA(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for _, tool := range []string{"openssl", "curl"} {
		if _, err := exec.LookPath(tool); err != nil && !runbook.All() {
			t.Skip(err)
		}
	}
	t.Parallel()
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		admin := s.Machine(9)
		c := secureAsDocumented(s, admin)
		m := s.Machines(1, 2, 3)
		var before []string
		for _, machine := range m {
			before = append(before, servedSerial(machine))
		}

		rotate := s.Open("security.md#rotate-certificates")
		if interrupted { // one member gets its certificate, but not the key
			m[2].Sh("cp /etc/detcd/member.key .")
			rotate.Step(1).InterruptAfter(1, admin)
			m[2].Sh("cp member.key /etc/detcd/")
			m[0].Sh("detcdctl endpoint health")
		}
		rotate.Step(1).On(admin)
		rotate.Step(2).On(m...)
		for i, machine := range m {
			onDisk := machine.Sh("openssl x509 -noout -serial -in /etc/detcd/member.pem")
			if served := servedSerial(machine); served == before[i] || served != onDisk {
				s.T.Errorf("%s serves %s; it had %s, and has %s", machine.Name, served, before[i], onDisk)
			}
		}

		const asOldClient = "curl -f --cacert $ETCDCTL_CACERT --cert client.pem --key client.key " +
			"https://127.0.0.1:2379/version"
		m[0].Sh("cp /etc/detcd/client.* .")
		// The client's certificate is of the same CA, and even has this member's address.
		const atPeerPort = "curl -f --cacert $ETCDCTL_CACERT --cert /etc/detcd/%[1]s.pem " +
			"--key /etc/detcd/%[1]s.key https://10.0.0.1:2380/members"
		m[0].Sh(fmt.Sprintf(atPeerPort, "member"))
		if _, err := m[0].Try(fmt.Sprintf(atPeerPort, "client")); err == nil {
			s.T.Error("the peer port accepts an application's certificate")
		}
		ca := s.Open("security.md#rotate-the-ca")
		if interrupted {
			ca.Step(1).InterruptAfter(1, admin)
		}
		ca.Step(1).On(admin)
		ca.Step(2).Do(func() {
			s.Writer.Pause()
			s.Writer.Resume()
		})
		if interrupted {
			ca.Step(3).InterruptAfter(1, admin)
			c[2].Kill()
			c[2].Start()
		}
		ca.Step(3).On(admin)
		m[0].Sh(asOldClient)
		ca.Step(4).On(admin)
		ca.Step(5).On(m[0])
		if _, err := m[0].Try(asOldClient); err == nil {
			s.T.Error("a certificate of the old CA is still accepted")
		}
	})
}
