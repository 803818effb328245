package runbook_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/e2e/runbook"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// harnessClient gives the harness's clients the member's certificate, which names no user.
const harnessClient = "ln -s member.pem /etc/detcd/client.pem; ln -s member.key /etc/detcd/client.key"

// secureAsDocumented sets up TLS and users by the manual, not by the harness's defaults. It returns
// the step that copies the files to the members.
func secureAsDocumented(s *runbook.Site, admin *runbook.Machine) (runbook.Cluster, *runbook.Step) {
	m := s.Machines(1, 2, 3)
	c := s.Configure("detcd", 2379, m...)
	for _, machine := range m {
		machine.Sh("rm /etc/detcd/*; sed -i -e /_FILE=/d -e /_AUTH=/d /etc/default/detcd")
		machine.Sh("export ETCDCTL_{USER,CACERT,CERT,KEY}=; " + harnessClient)
	}
	tls := s.Open("security.md#tls")
	tls.Step(1).On(admin)
	tls.Step(2).On(admin)
	tls.Step(3).On(m...)
	tls.Step(4).On(m...)

	auth := s.Open("security.md#authentication-and-rbac")
	auth.Fill("PASSWORD", "secret")
	for step := 1; step <= 3; step++ {
		auth.Step(step).On(m[0])
	}

	m[0].Sh("echo forgotten | detcdctl user passwd root --interactive=false")
	reset := s.Open("security.md#reset-a-lost-root-password")
	reset.Fill("PASSWORD", "secret") // the final check logs in with it
	reset.Step(1).On(admin)
	s.Use(c)
	s.StartWriter()
	return c, tls.Step(2)
}

func needs(t *testing.T, tools ...string) {
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil && !runbook.All() {
			t.Skip(err)
		}
	}
}

// curlAs returns a curl command with the certificate of this path, less its extension.
func curlAs(pair, ca string) string {
	return fmt.Sprintf("curl -sS --fail-with-body --cacert %s --cert %[2]s.pem --key %[2]s.key ",
		ca, pair)
}

func mustFail(s *runbook.Site, m *runbook.Machine, script, want string) {
	s.T.Helper()
	if out, err := m.Try(script); err == nil || !strings.Contains(out, want) {
		s.T.Errorf("%s: error %v, want %q in %s", script, err, want, out)
	}
}

// Each certificate opens what it is for, and nothing else. Later ones need no change elsewhere.
func TestCertificates_AddedLater(t *testing.T) {
	suite.Long(t, suite.RealTime)
	needs(t, "curl")
	t.Parallel()
	runbook.Run(t, func(s *runbook.Site) {
		admin := s.Machine(9)
		c, _ := secureAsDocumented(s, admin)
		admin.Install(runbook.Programs(t, processtest.StockEtcd, "etcdctl"))
		admin.Sh("unset ETCDCTL_USER; detcdutl certs pki --client app --anonymous-client web")
		etcdctl := func(client, args string) string {
			return "(unset ETCDCTL_USER; . pki/" + client + "/client.env; etcdctl " + args + ")"
		}
		admin.Sh(etcdctl("clients/root", "put secret 1") + "\n" + etcdctl("clients/app", "put app/k 2"))
		mustFail(s, admin, etcdctl("clients/app", "get secret"), "permission denied")
		mustFail(s, admin, etcdctl("anonymous-clients/web", "get app/k"), "user name is empty")
		mustFail(s, s.Machine(1), "env -u ETCDCTL_USER detcdctl get app/k", "user name is empty")

		const ca, peerCA = "pki/ca/ca.pem", "pki/ca/peer-ca.pem"
		const login = `https://10.0.0.1:2379/v3/auth/authenticate -d '{"name":"app","password":"secret"}'`
		admin.Sh(curlAs("pki/anonymous-clients/web/client", ca) + login + " | grep token")
		const peerPort = "https://10.0.0.1:2380/members"
		admin.Sh(curlAs("pki/members/m2/peer", peerCA) + peerPort)
		for _, pair := range []string{"pki/clients/root/client", "pki/members/m2/member"} {
			mustFail(s, admin, curlAs(pair, peerCA)+peerPort, "curl: (")
		}
		mustFail(s, admin, curlAs("pki/members/m2/peer", ca)+login, "curl: (")

		m4 := s.Machine(4)
		m4.Sh("rm /etc/detcd/*; " + harnessClient)
		admin.Sh("detcdutl certs pki --member m4=https://10.0.0.4:2380\n" +
			"scp pki/members/m4/* 10.0.0.4:/etc/detcd/")
		added := s.Configure("detcd", 2379, m4)
		addMember(s, m4, false)
		s.Use(append(c, added...))
		health := admin.Sh(etcdctl("clients/root", "endpoint health"))
		if strings.Count(health, "is healthy") != 4 {
			t.Errorf("the client's settings lack a member:\n%s", health)
		}
		if got := m4.Sh("detcdctl get app/k --print-value-only"); got != "2\n" {
			t.Errorf("read %q", got)
		}
	})
}

func servedSerial(m *runbook.Machine) string {
	return m.Sh("openssl s_client -connect 127.0.0.1:2379 -cert $ETCDCTL_CERT -key $ETCDCTL_KEY " +
		"< /dev/null 2> /dev/null | openssl x509 -noout -serial")
}

func TestRotateCertificatesAndCA(t *testing.T) {
	suite.Long(t, suite.RealTime)
	needs(t, "openssl", "curl")
	t.Parallel()
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		admin := s.Machine(9)
		c, copyFiles := secureAsDocumented(s, admin)
		m := s.Machines(1, 2, 3)
		var before []string
		for _, machine := range m {
			before = append(before, servedSerial(machine))
		}
		// A restart makes new peer connections. The open ones would hide a lack of trust.
		restart := func(i int) {
			c[i].Kill()
			c[i].Start()
			m[0].Sh("until detcdctl endpoint health; do sleep 1; done")
			s.Writer.Await(5)
		}

		rotate := s.Open("security.md#rotate-certificates")
		if interrupted { // one member gets its certificates, but not their keys
			rotate.Step(1).InterruptAfter(1, admin)
			admin.Sh("scp pki/members/m3/*.pem 10.0.0.3:/etc/detcd/")
			restart(2)
		}
		rotate.Step(1).On(admin)
		rotate.Step(2).On(m...)
		for i, machine := range m {
			onDisk := machine.Sh("openssl x509 -noout -serial -in /etc/detcd/member.pem")
			if served := servedSerial(machine); served == before[i] || served != onDisk {
				s.T.Errorf("%s serves %s; it had %s, and has %s", machine.Name, served, before[i], onDisk)
			}
		}

		admin.Sh("cp -r pki before; rm pki/ca/*.key")
		asOld := []string{
			curlAs("before/clients/root/client", "pki/members/m1/ca.pem") + "https://10.0.0.1:2379/version",
			curlAs("before/members/m2/peer", "pki/members/m1/peer-ca.pem") + "https://10.0.0.1:2380/members",
		}
		ca := s.Open("security.md#rotate-the-ca")
		for step := 1; step <= 3; step++ {
			admin.Sh(strings.Join(asOld, "\n"))
			ca.Step(step).On(admin)
			// The cluster works while only one member has this step's files.
			admin.Sh("scp pki/members/m3/* 10.0.0.3:/etc/detcd/")
			restart(2)
			if interrupted {
				ca.Step(step).On(admin)
			}
			copyFiles.On(admin)
		}
		for _, script := range asOld {
			mustFail(s, admin, script, "curl: (")
		}
		admin.Sh("env -u ETCDCTL_USER detcdctl user list | grep root")
	})
}
