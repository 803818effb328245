//go:build !wasm && !detcd_simonly

package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// served is a running "detcd-sim serve" with one host.
type served struct {
	t       *testing.T
	members []string
	control string
	lines   chan string // after "ready"
}

func startServe(t *testing.T, args ...string) *served {
	output, out := io.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- serve(t.Context(), args, out)
		out.Close()
	}()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	s := &served{t: t, lines: make(chan string, 10_000)}
	lines := bufio.NewScanner(output)
	for lines.Scan() && lines.Text() != "ready" {
		switch label, value, _ := strings.Cut(lines.Text(), ": "); label {
		case "host app":
			s.members = strings.Split(value, ",")
		case "control":
			s.control = value
		}
	}
	if len(s.members) != 3 || s.control == "" {
		t.Fatalf("members %v, control port %q", s.members, s.control)
	}
	go func() {
		for lines.Scan() {
			s.lines <- lines.Text()
		}
	}()
	return s
}

func (s *served) awaitLine(part string) {
	s.t.Helper()
	for timeout := time.After(suite.Timeout()); ; {
		select {
		case line := <-s.lines:
			if strings.Contains(line, part) {
				return
			}
		case <-timeout:
			s.t.Fatalf("no line has %q", part)
		}
	}
}

// request returns the status and body of a response, or "no response".
func (s *served) request(method, url, body string) string {
	s.t.Helper()
	r, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	client := http.Client{Timeout: suite.Timeout(), Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Do(r)
	if err != nil {
		return "no response"
	}
	defer response.Body.Close()
	line, _ := bufio.NewReader(response.Body).ReadString('\n') // a stream has no end
	return response.Status + " " + line
}

func TestServe_JSONMeetsScriptedFaults(t *testing.T) {
	t.Parallel()
	s := startServe(t, "-faults=none")
	m0, key := "http://"+s.members[0], `{"key":"aw=="}`
	for _, step := range []struct{ method, url, body, want string }{
		{"GET", m0 + "/version", "", `"etcdserver":"3.7`},
		{"GET", m0 + "/health", "", `"health":"true"`},
		{"GET", m0 + "/readyz", "", "200 OK ok"},
		{"GET", m0 + "/livez", "", "200 OK ok"},
		{"POST", m0 + "/v3/kv/put", key, `"revision":"2"`},
		{"POST", m0 + "/v3/cluster/member/list", "{}", `"clientURLs":["` + m0},
		{"POST", m0 + "/v3/watch", `{"create_request":` + key + `}`, `"created":true`},
		{"POST", s.control + "/drop-response/app", "", "200"},
		{"POST", m0 + "/v3/kv/put", key, "no response"},
		{"POST", m0 + "/v3beta/kv/range", key, `"version":"2"`},
		{"POST", s.control + "/compact", "", "200"},
		{"POST", m0 + "/v3/kv/range", `{"key":"aw==","revision":2}`, "has been compacted"},
		{"POST", s.control + "/kill-member/m0", "", "200"},
		{"GET", m0 + "/health", "", "no response"},
		{"POST", s.control + "/heal", "", "200"},
		{"POST", m0 + "/v3/kv/range", key, `"version":"2"`},
		{"POST", s.control + "/revoke-leases", "", "200"},
		{"POST", s.control + "/pause-member/leader", "", "200"},

		{"GET", s.control, "", "405 Method Not Allowed POST to /heal"},
		{"POST", s.control + "/flood", "", `400 Bad Request unknown fault "flood"`},
		{"POST", s.control + "/disconnect/db", "", `unknown host "db": use one of [app]`},
		{"POST", s.control + "/kill-member/m3", "", "use leader, or one of [m0 m1 m2]"},
		{"POST", s.control + "/latency/app", "", "cannot be scripted"},
		{"POST", s.control + "/compact/m0", "", "affects the whole cluster"},
	} {
		if got := s.request(step.method, step.url, step.body); !strings.Contains(got, step.want) {
			t.Fatalf("%s %s: got %q, want %q", step.method, step.url, got, step.want)
		}
	}
	s.awaitLine(`Put "k"="" → revision 3, but the response is dropped`)
	s.awaitLine("FAULT  kill m0")
}

func TestServe_PythonMeetsSeededFaults(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	const python = "/usr/bin/python3"
	if exec.Command(python, "-c", "import etcd3").Run() != nil {
		t.Skip("needs Debian's python3-etcd3")
	}
	s := startServe(t, "-seed=16", "-faults=drop-response,disconnect,compact")
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	client := exec.CommandContext(ctx, python, "testdata/faults.py", s.members[0])
	output, err := client.CombinedOutput()
	t.Logf("%s", output)
	if err != nil || !strings.Contains(string(output), "compacted watch") {
		t.Fatalf("the client ended with %v", err)
	}
	s.awaitLine("FAULT  drop the response")
}

func TestServe_RefusesBadFlags(t *testing.T) {
	for flag, want := range map[string]string{
		"-faults=flood": "unknown fault", "-members=0": "1 to 9 members", "-hosts=a,a": "distinct",
		"-port=65535": "do not all exist",
	} {
		err := serve(t.Context(), []string{flag}, io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", flag, err, want)
		}
	}
}
