package detcdtest_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/detcd/detcd/sim/detcdtest"
)

// outside is created outside any bubble.
var outside = make(chan struct{})

// A failureCase is a user's test, and what its output must match. HERE stands for the position of
// the line that has the comment "// NAME".
type failureCase struct {
	name   string
	env    string
	body   func(*testing.T, *detcdtest.Cluster)
	want   []string
	passes bool
}

var failureCases = []failureCase{
	{name: "assertion", body: failAtSeed3, want: []string{
		`seed 3 failed. Timeline \(\d\d of 5\d\d events\)`, `FAULT  kill m\d \(leader\)`,
		`log    about to fail\n.*Rerun`, `error  lease \w+ of app expires`,
		`call   app at m\d: Put "k"="499" → revision 501`,
		`DETCDTEST_SEED=3 go test -run '\^TestChild\$/\^assertion\$' \S+/sim/detcdtest\n`,
	}},
	{name: "rerun", env: "DETCDTEST_SEED=3", body: failAtSeed3,
		want: []string{`Put "k"="250"`, `log    after the failure`}},
	{name: "fewer-seeds", env: "DETCDTEST_SEEDS=2", body: failAtSeed3, passes: true},
	{name: "bad-seed", env: "DETCDTEST_SEED=x", want: []string{`DETCDTEST_SEED="x": use`}},
	{name: "mutex", want: []string{`waits for a mutex:\s+HERE`, `use detcdtest.Start`, `seed 1`},
		body: func(t *testing.T, c *detcdtest.Cluster) {
			client := c.Host("app").Client()
			var mu sync.Mutex
			var all sync.WaitGroup
			for range 2 {
				all.Go(func() {
					mu.Lock() // mutex
					defer mu.Unlock()
					must(client.Put(t.Context(), "k", ""))
				})
			}
			all.Wait()
		}},
	{name: "socket", want: []string{`waits for a real socket.*\s+HERE`, `Host.Dial`},
		body: func(*testing.T, *detcdtest.Cluster) {
			l := must(net.Listen("tcp", "127.0.0.1:0"))
			must(l.Accept()) // socket
		}},
	{name: "loop", want: []string{`a busy loop\):\s+HERE`, `closed channel`},
		body: func(t *testing.T, c *detcdtest.Cluster) {
			client := c.Host("app").Client()
			events := client.Watch(t.Context(), "k")
			client.Close()
			for {
				<-events // loop
			}
		}},
	{name: "channel", want: []string{`waits for something outside the test:\s+HERE`},
		body: func(t *testing.T, _ *detcdtest.Cluster) {
			<-outside // channel
			t.Error("the abandoned test resumes")
		}},
	{name: "timeout", want: []string{`still running after 2m0s of virtual time, at\s+HERE`},
		body: func(*testing.T, *detcdtest.Cluster) {
			<-make(chan int) // timeout
		}},
	{name: "cleanup", want: []string{`still running after .* at\s+HERE`},
		body: func(t *testing.T, _ *detcdtest.Cluster) {
			t.Cleanup(func() {
				<-make(chan int) // cleanup
			})
		}},
	{name: "panic", want: []string{`panic: boom`, `HERE`, `seed 1 failed`},
		body: func(*testing.T, *detcdtest.Cluster) {
			panic("boom") // panic
		}},
	{name: "leak", passes: true, want: []string{`outlived the test:\s+HERE`},
		body: func(*testing.T, *detcdtest.Cluster) {
			go func() {
				for range time.Tick(time.Second) { // leak
				}
			}()
		}},
	{name: "skip", passes: true, want: []string{`SKIP: TestChild/skip/seed=1`},
		body: func(t *testing.T, _ *detcdtest.Cluster) { t.Skip() }},
	{name: "ports", want: []string{`HERE: detcdtest: Run opens no ports`},
		body: func(_ *testing.T, c *detcdtest.Cluster) {
			c.Host("app").Endpoints() // ports
		}},
	{name: "no-quorum", want: []string{`HERE: detcdtest: waited 30s for a leader`},
		body: func(_ *testing.T, c *detcdtest.Cluster) {
			c.Member(0).Kill()
			c.Member(1).Pause()
			c.Compact() // no-quorum
		}},
	{name: "bad-error", want: []string{`HERE: detcdtest: oops is not an error that a server`},
		body: func(_ *testing.T, c *detcdtest.Cluster) {
			c.Host("app").FailRequest(errors.New("oops")) // bad-error
		}},
	{name: "bad-fault", want: []string{`unknown fault "flood": use one of`},
		body: func(_ *testing.T, c *detcdtest.Cluster) { c.InjectFaults(time.Minute, "flood") }},
}

func failAtSeed3(t *testing.T, c *detcdtest.Cluster) {
	if c.Seed() < 3 {
		return
	}
	c.Leader().Kill()
	client := c.Host("app").Client(c.Leader())
	must(client.Grant(t.Context(), 2))
	time.Sleep(5 * time.Second)
	for i := range 500 {
		must(client.Put(t.Context(), "k", fmt.Sprint(i)))
	}
	c.Logf("about to fail")
	t.Error("wrong")
	c.Logf("after the failure")
}

const childVariable = "DETCDTEST_TEST_CHILD"

// TestChild is the user's test, in a process of its own.
func TestChild(t *testing.T) {
	for _, c := range failureCases {
		if c.name == os.Getenv(childVariable) {
			t.Run(c.name, func(t *testing.T) {
				detcdtest.Run(t, detcdtest.Config{Seeds: 5, Timeout: 2 * time.Minute}, c.body)
			})
			close(outside)
			time.Sleep(100 * time.Millisecond)
			fmt.Println("the process goes on")
		}
	}
}

func TestFailure_ExplainsItself(t *testing.T) {
	source := string(must(os.ReadFile("failure_test.go")))
	for _, c := range failureCases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			child := exec.Command(os.Args[0], "-test.run=^TestChild$",
				"-test.v", "-test.timeout=2m")
			child.Env = append(os.Environ(), childVariable+"="+c.name, c.env)
			if strings.Contains("mutex socket loop channel", c.name) {
				child.Env = append(child.Env, "DETCDTEST_WATCHDOG=2s")
			}
			output, err := child.CombinedOutput()
			if (err == nil) != c.passes {
				t.Errorf("the test ends with %v", err)
			}
			before, _, _ := strings.Cut(source, "// "+c.name+"\n")
			here := fmt.Sprintf(`\S*failure_test\.go:%d`, 1+strings.Count(before, "\n"))
			for _, want := range append(c.want, "the process goes on") {
				if !regexp.MustCompile(strings.ReplaceAll(want, "HERE", here)).Match(output) {
					t.Errorf("no match of %s", want)
				}
			}
			if !c.passes && strings.Contains(string(output), "seed=4") {
				t.Error("a seed ran after the failure")
			}
			if t.Failed() || testing.Verbose() {
				t.Logf("%s", output)
			}
		})
	}
}
