package detcdtest_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/sim/detcdtest"
)

// outside is created outside any bubble.
var outside = make(chan struct{})

// A failureCase is a user's test, and what its output must match. HERE stands for the position of
// the line that has the comment "// NAME", and STACK for the start of the stack that has it.
type failureCase struct {
	name   string
	env    string
	body   func(*testing.T, *detcdtest.Cluster)
	want   []string
	passes bool
}

var failureCases = []failureCase{
	{name: "assertion", body: failAtSeed3, want: []string{
		`seed 3 failed. Timeline \(\d\d? of 5\d\d events\)`, `FAULT  kill m\d \(leader\)`,
		`log    about to fail\n.*Rerun`, `error  lease \w+ of app expires`,
		`call   app at m\d: Put "k"="499" → revision 501`,
		`DETCDTEST_SEED=3 go test -run '\^TestChild\$/\^assertion\$' \S+/sim/detcdtest\n`,
	}},
	{name: "rerun", env: "DETCDTEST_SEED=3", body: failAtSeed3,
		want: []string{`Put "k"="250"`, `log    after the failure`}},
	{name: "fewer-seeds", env: "DETCDTEST_SEEDS=2", body: failAtSeed3, passes: true},
	{name: "shard", env: "DETCDTEST_SEED=11 DETCDTEST_SEEDS=2", passes: true,
		body: func(*testing.T, *detcdtest.Cluster) {},
		want: []string{`PASS: TestChild/shard .*\s+.*seed=11 .*\s+.*seed=12 .*\nPASS`}},
	{name: "all-faults", want: []string{
		`FAULT  compact to revision 3\n(?: +\(\d+ omitted\)\n.*FAULT  heal app\n){20}`},
		body: func(t *testing.T, c *detcdtest.Cluster) {
			c.Compact()
			host := c.Host("app")
			client := host.Client()
			for range 40 {
				must(client.Put(t.Context(), "k", ""))
				host.Heal()
			}
			t.Fail()
		}},
	{name: "shrinks", body: failIfCompacted, want: []string{
		`seed 1 still fails with 1 of its \d+ seeded faults:\n +\S+ the history is gone\n`,
		`is the leader\n(?:.*call .*\n)*.*FAULT  compact .*\n.*FAULT  heal all\n` +
			`(?:.*(?:call|error) .*\n)* +Rerun`,
		`DETCDTEST_SEED=1 DETCDTEST_FAULTS=\d+ go test`}},
	{name: "no-shrinking", env: "DETCDTEST_SHRINK=0", body: failIfCompacted,
		want: []string{`is gone\s+seed 1 failed(?s:.*)FAULT  break(?s:.*)DETCDTEST_SEED=1 go test`}},
	{name: "no-faults", env: "DETCDTEST_SEED=1 DETCDTEST_FAULTS=0", body: failIfCompacted,
		passes: true},
	{name: "bad-faults", env: "DETCDTEST_FAULTS=1", want: []string{`together with DETCDTEST_SEED`}},
	{name: "always", want: []string{`also fails without its(?s:.*)With its faults:(?s:.*)FAULT`},
		body: func(t *testing.T, c *detcdtest.Cluster) {
			c.InjectFaults(10*time.Second, detcdtest.KillMember)
			t.Fail()
		}},
	{name: "consequences", body: failLongAfterAStaleWrite, want: []string{
		`Timeline \(\d\d? of 3\d\d events\)`,
		`of old expires\n(?s:.*)new at m\d: Put "job"="new"(?s:.*)old at m\d: Put "job"="old"`}},
	{name: "repeated", body: failLongAfterARepeatedWrite, want: []string{
		`Put "job"="1" → revision 2 \(never delivered(?s:.*)Put "job"="2" → revision 3\n`}},
	{name: "delivery", body: failAfterHeldEvents, want: []string{
		`revision 2 \(not delivered: held by the partition\)\n(?s:.*)` +
			`watch event PUT "k", revision 2 \(delivered after the partition\)\n(?s:.*)` +
			`watch event PUT "k", revision 3 \(never delivered: the connection broke\)\n(?s:.*)` +
			`watch event PUT "k", revision 3\n`}},
	{name: "program", want: []string{`the program on app panics: boom`, `HERE`,
		`seed 1 failed(?s:.*)log    the program on app panics: boom\n *Rerun`},
		body: func(_ *testing.T, c *detcdtest.Cluster) {
			c.Host("app").Go(func(context.Context, *clientv3.Client) {
				panic("boom") // program
			})
			time.Sleep(time.Second)
		}},
	{name: "hook", want: []string{`a hook of app panics: boom`, `HERE`,
		`the result of a hook: oops is not an error that a server`},
		body: func(t *testing.T, c *detcdtest.Cluster) {
			c.Host("app").Intercept(func(call detcdtest.Call) error {
				if call.Executed {
					return errors.New("oops")
				}
				panic("boom") // hook
			})
			must(c.Host("app").Client().Put(t.Context(), "k", ""))
		}},
	{name: "bad-seed", env: "DETCDTEST_SEED=x", want: []string{`DETCDTEST_SEED="x": use`}},
	{name: "mutex", want: []string{`waits for a mutex:STACK HERE`, `use detcdtest.Start`,
		`detcd-sim replay`, `seed 1`},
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
	{name: "socket", want: []string{`waits for a real socket.*STACK HERE`, `Host.Dial`},
		body: func(*testing.T, *detcdtest.Cluster) {
			l := must(net.Listen("tcp", "127.0.0.1:0"))
			must(l.Accept()) // socket
		}},
	{name: "loop", want: []string{`a busy loop\):STACK HERE`, `closed channel`},
		body: func(t *testing.T, c *detcdtest.Cluster) {
			client := c.Host("app").Client()
			events := client.Watch(t.Context(), "k")
			client.Close()
			for {
				<-events // loop
			}
		}},
	{name: "channel", want: []string{`waits for something outside the test:STACK HERE`},
		body: func(t *testing.T, _ *detcdtest.Cluster) {
			<-outside // channel
			t.Error("the abandoned test resumes")
		}},
	{name: "timeout", want: []string{`still running after 2m0s of virtual time, atSTACK HERE`},
		body: func(*testing.T, *detcdtest.Cluster) {
			<-make(chan int) // timeout
		}},
	{name: "cleanup", want: []string{`still running after .* atSTACK HERE`},
		body: func(t *testing.T, _ *detcdtest.Cluster) {
			t.Cleanup(func() {
				<-make(chan int) // cleanup
			})
		}},
	{name: "panic", want: []string{`panic: boom`, `HERE`, `seed 1 failed`},
		body: func(*testing.T, *detcdtest.Cluster) {
			panic("boom") // panic
		}},
	{name: "leak", passes: true, want: []string{`outlived the test:STACK HERE`},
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

// failIfCompacted needs one of its many faults.
func failIfCompacted(t *testing.T, c *detcdtest.Cluster) {
	client := c.Host("app").Client()
	put := must(client.Put(t.Context(), "k", ""))
	c.InjectFaults(100*time.Second, detcdtest.Compact, detcdtest.Disconnect)
	if _, err := client.Get(t.Context(), "k", clientv3.WithRev(put.Header.Revision)); err != nil {
		t.Error("the history is gone")
	}
}

// failLongAfterAStaleWrite hides two writes of one key among other calls.
func failLongAfterAStaleWrite(t *testing.T, c *detcdtest.Cluster) {
	old, successor := c.Host("old").Client(), c.Host("new").Client()
	otherCalls := func() {
		for range 100 {
			must(successor.Put(t.Context(), "other", ""))
		}
	}
	must(old.Grant(t.Context(), 2))
	time.Sleep(5 * time.Second)
	otherCalls()
	must(successor.Put(t.Context(), "job", "new"))
	otherCalls()
	must(old.Put(t.Context(), "job", "old"))
	otherCalls()
	t.Fail()
}

// failLongAfterARepeatedWrite retries a write whose response is lost, with no error at the member.
func failLongAfterARepeatedWrite(t *testing.T, c *detcdtest.Cluster) {
	host := c.Host("app")
	client := host.Client()
	var once atomic.Bool
	host.Intercept(func(call detcdtest.Call) error {
		if call.Executed && call.Method == "Put" && once.CompareAndSwap(false, true) {
			host.Partition()
		}
		return nil
	})
	go client.Put(t.Context(), "job", "1")
	time.Sleep(time.Second)
	host.Disconnect()
	host.Heal()
	time.Sleep(5 * time.Second)
	must(client.Put(t.Context(), "job", "2"))
	for range 100 {
		must(client.Put(t.Context(), "other", ""))
	}
	t.Fail()
}

// failAfterHeldEvents has one watch event that a partition delays, and one that it loses.
func failAfterHeldEvents(t *testing.T, c *detcdtest.Cluster) {
	reader, writer := c.Host("reader"), c.Host("writer").Client()
	events := reader.Client().Watch(t.Context(), "k", clientv3.WithRev(1))
	for _, loses := range []bool{false, true} {
		reader.Partition()
		must(writer.Put(t.Context(), "k", ""))
		time.Sleep(time.Second)
		if loses {
			reader.Disconnect()
		}
		reader.Heal()
		<-events
	}
	t.Fail()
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
	suite.Long(t, suite.Deterministic)
	source := string(must(os.ReadFile("failure_test.go")))
	for _, c := range failureCases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			child := exec.Command(os.Args[0], "-test.run=^TestChild$",
				"-test.v", "-test.timeout=2m")
			child.Env = append(os.Environ(), childVariable+"="+c.name)
			child.Env = append(child.Env, strings.Fields(c.env)...)
			if strings.Contains("mutex socket loop channel", c.name) {
				child.Env = append(child.Env, "DETCDTEST_WATCHDOG=2s")
			}
			output, err := child.CombinedOutput()
			if (err == nil) != c.passes {
				t.Errorf("the test ends with %v", err)
			}
			before, _, _ := strings.Cut(source, "// "+c.name+"\n")
			here := fmt.Sprintf(`\S*failure_test\.go:%d`, 1+strings.Count(before, "\n"))
			expand := strings.NewReplacer("HERE", here,
				"STACK ", `\s+goroutine \d+ .*\n(?: *\S.*\n *\t.*\n)*? *\S.*\n\s+`)
			for _, want := range append(c.want, "the process goes on") {
				if !regexp.MustCompile(expand.Replace(want)).Match(output) {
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
