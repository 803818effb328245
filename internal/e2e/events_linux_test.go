package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// incidents are faults of three members, of which m0 leads. Each has patterns for the lines of
// `detcdctl events` that name its cause.
var incidents = []struct {
	name string
	// stage starts the members, and returns the function that causes the incident.
	stage func(*testing.T, *cluster) (cause func())
	lines []string
}{
	{"killed leader", stageKill, []string{
		`m1,m2 +! m[12] was elected leader in term \d+: m0 (exited|was silent)`,
		`! cannot reach m0: connection refused`, `No events from m0: `}},
	{"stalled disk", stageStall, []string{
		`m0 +! became unhealthy \(wal_stalled\)`, `m0 +a WAL write was stalled for \d`,
		`! m[12] was elected leader in term \d+: m0 (handed .* \(wal_stalled\)|stepped down)`}},
	{"partition", stagePartition, []string{
		`m0\S* +! became unhealthy \(no_quorum\)`, // so do the others, after a split vote
		`! lost the connection to m0: no response`,
		`! m[12] was elected leader in term \d+: m0 was silent for an election timeout`}},
	{"NOSPACE", stageNoSpace, []string{
		`m0 +! rejected a write that exceeds the quota of 4.2 MB`, `! NOSPACE alarm of m0 was raised`}},
	{"bad certificate", stageBadCertificate, []string{
		`m1 +! kept its old TLS files, as the reload failed: the key does not match the certificate`}},
}

// DETCD_E2E_LOGS also gets the output, and pictures of the web UI.
func TestEvents_NameTheCause(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	for _, incident := range incidents {
		t.Run(incident.name, func(t *testing.T) {
			t.Parallel()
			// Events do not depend on the log level.
			c := newCluster(t, 3, "--ui", "--log-level=warn", "--quota-backend-bytes=4194304")
			cause := incident.stage(t, c)
			c.startAll()
			eventually(t, "m0 leads", func() error {
				if leader := c.leader(); leader != c.members[0] {
					_, _ = newClient(t, leader).MoveLeader(t.Context(), idOf(t, c.members[0]))
					return fmt.Errorf("%s leads", leader.name)
				}
				return nil
			})
			client := newClient(t, c.members[1:]...)
			go func() {
				for ; t.Context().Err() == nil; time.Sleep(50 * time.Millisecond) {
					_, _ = client.Put(t.Context(), "k", "") // a disk stalls only under writes
				}
			}()
			keep := os.Getenv("DETCD_E2E_LOGS")
			if keep != "" {
				time.Sleep(35 * time.Second) // for the charts
			}
			cause()
			text := checkEvents(t, c, incident.lines)
			if keep != "" {
				time.Sleep(15 * time.Second)
				path := filepath.Join(keep, filepath.FromSlash(t.Name()), "events")
				noError(t, os.WriteFile(path+".txt", []byte(checkEvents(t, c, nil)), 0o600))
				takePictures(t, c.members[2], path)
			}
			t.Log("\n" + text)
		})
	}
}

func TestEvents_IgnoreAnotherClusterAtAMembersAddress(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	c, other := startCluster(t, 3), newCluster(t, 1).members[0]
	c.members[0].kill()
	other.client = c.members[0].client
	other.flags = append(other.flags, "--listen-client-urls", "http://"+other.client)
	other.start()
	other.awaitServing()
	client := newClient(t, other)
	for range 50 { // its member list now looks like the newer one
		put(t, client, "k", "")
	}
	checkEvents(t, c, []string{"No events from m0: another cluster answers"})
}

func idOf(t *testing.T, m *member) uint64 {
	status, err := m.status()
	noError(t, err)
	return status.Header.MemberId
}

// checkEvents waits for lines in the output of one endpoint, and returns it.
func checkEvents(t *testing.T, c *cluster, lines []string) (text string) {
	m := c.members[2]
	args := []string{"events", "--endpoints=" + m.client}
	if m.tls != nil {
		args = append(args, "--insecure-transport=false", "--insecure-skip-tls-verify")
	}
	eventually(t, "the events", func() error {
		out, err := exec.Command(ourEtcdctl(t), args...).Output()
		text = string(out)
		for _, line := range lines {
			if err != nil || !regexp.MustCompile(line).MatchString(text) {
				return fmt.Errorf("want %q; error %v:\n%s", line, err, text)
			}
		}
		return err
	})
	type timeline struct{ Events []struct{ Text string } }
	var all, none timeline
	for since, into := range map[string]*timeline{"1h": &all, "2200-01-01": &none} {
		out, err := exec.Command(ourEtcdctl(t), append(args, "-w=json", "--since", since)...).Output()
		noError(t, err)
		noError(t, json.Unmarshal(out, into))
	}
	terms := map[string]bool{}
	for _, e := range all.Events {
		term := regexp.MustCompile(`term \d+`).FindString(e.Text)
		if term != "" && terms[term] {
			t.Errorf("%s has two lines:\n%s", term, text)
		}
		terms[term] = true
	}
	if len(all.Events) == 0 || len(none.Events) > 0 {
		t.Errorf("--since selects %d and %d events", len(all.Events), len(none.Events))
	}
	return text
}

func takePictures(t *testing.T, m *member, path string) {
	url := "http://" + m.client + "/ui/"
	if m.tls != nil {
		url = "https://" + m.client + "/ui/"
	}
	node := exec.Command("node", "test/pictures.mjs", browserBinary(t), url, path)
	node.Dir = pageDir
	processtest.KillOnParentExit(node)
	if out, err := node.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}

func stageKill(_ *testing.T, c *cluster) func() { return c.members[0].kill }

func stageStall(t *testing.T, c *cluster) func() {
	return func() {
		restore, err := c.members[0].process.SlowDisk(4 * time.Second)
		if err != nil {
			t.Skip("needs strace:", err)
		}
		defer restore()
		awaitLine(t, c.members[0], "slow fdatasync", `"since":"3s"`)
	}
}

func stagePartition(t *testing.T, c *cluster) func() {
	var proxies []*processtest.Proxy
	for _, m := range c.members {
		proxy, address := processtest.ProxyTo(t, m.peer)
		m.advertised = "http://" + address
		proxies = append(proxies, proxy)
	}
	for _, m := range c.members {
		m.flags = append(m.flags, c.identity(m)...)
	}
	return func() {
		var fromFirst sync.Map
		for i, proxy := range proxies {
			proxy.Set(processtest.Fault{Hold: func(conn net.Conn, _ bool) bool {
				held, known := fromFirst.Load(conn)
				if !known {
					held, _ = fromFirst.LoadOrStore(conn, c.members[0].process.Dialed(conn))
				}
				return i == 0 || held.(bool)
			}})
		}
	}
}

func stageNoSpace(t *testing.T, c *cluster) func() {
	return func() {
		client := newClient(t, c.members[0])
		for i := range 8 {
			_, _ = client.Put(t.Context(), fmt.Sprint("large", i), strings.Repeat("x", 1<<20))
		}
	}
}

// stageBadCertificate renews the certificate of m1 without its key.
func stageBadCertificate(t *testing.T, c *cluster) func() {
	authority := tlstest.NewAuthority(t, "authority")
	lasting := func(c *x509.Certificate) { c.NotAfter = time.Now().AddDate(1, 0, 0) }
	var pairs []tlstest.Pair
	for i, m := range c.members {
		pairs = append(pairs, authority.Issue(m.name, lasting))
		m.tls = &tls.Config{RootCAs: authority.Pool()}
		m.flags = append(m.flags, "--cert-file", pairs[i].CertFile, "--key-file", pairs[i].KeyFile,
			"--listen-client-urls=https://"+m.client, "--advertise-client-urls=https://"+m.client)
	}
	return func() {
		tlstest.Copy(t, authority.Issue("renewed", lasting).CertFile, pairs[1].CertFile)
		toolSays(t, endpoints(c.members), "top --insecure-transport=false --insecure-skip-tls-verify",
			"cannot reload the TLS files of its client port")
	}
}
