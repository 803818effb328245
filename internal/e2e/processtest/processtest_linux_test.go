package processtest

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// role says what this program does when a test of it starts it again.
const role = "PROCESSTEST_ROLE"

func TestMain(m *testing.M) {
	switch os.Getenv(role) {
	case "leaves": // two processes whose parent has ended
		exitTimeout = 0
		os.Exit(Main(func() int {
			if err := exec.Command("sh", "-c", "sleep 1001 & exec sleep 1002 &").Run(); err != nil {
				panic(err)
			}
			return 0
		}))
	case "waits": // with a child, until it is killed
		c := exec.Command("sleep", "1003")
		KillOnParentExit(c)
		if err := c.Start(); err != nil {
			panic(err)
		}
		fmt.Println(c.Process.Pid)
		_ = c.Wait()
	default:
		os.Exit(m.Run())
	}
}

func as(what string) *exec.Cmd {
	c := exec.Command(os.Args[0])
	KillOnParentExit(c)
	c.Env = append(os.Environ(), role+"="+what)
	return c
}

func TestMain_NamesAndEndsWhatIsLeft(t *testing.T) {
	said, err := as("leaves").CombinedOutput()
	if err == nil || !strings.Contains(string(said), "sleep 1001") || !strings.Contains(string(said), "sleep 1002") {
		t.Errorf("it ends with %v, and says:\n%s", err, said)
	}
	for line := range strings.Lines(string(said)) {
		var pid int
		if n, _ := fmt.Sscanf(line, "\t%d sleep", &pid); n == 1 && syscall.Kill(pid, 0) == nil {
			t.Errorf("this still runs: %s", line)
		}
	}
}

func TestKillOnParentExit_EndsWithItsParent(t *testing.T) {
	adoptOrphans() // so that the child's end is seen here
	c := as("waits")
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	var child int
	if _, bad := fmt.Sscan(line, &child); err != nil || bad != nil {
		t.Fatalf("it says %q: %v", line, err)
	}
	if err := c.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = c.Wait()
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(child, &status, 0, nil); err != nil || status.Signal() != syscall.SIGKILL {
		t.Errorf("the child of who was killed: %v, %v", status, err)
	}
}
