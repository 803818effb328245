package cluster

import (
	"errors"
	"fmt"
	"io"
	"math/bits"
	"math/rand/v2"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// TestMain makes this binary a fake server when it is started as a member.
func TestMain(m *testing.M) {
	if i := slices.Index(os.Args, "--play"); i > 0 {
		play(os.Args[i+1], os.Args[i+2])
	}
	os.Exit(processtest.Main(m.Run))
}

// play does one thing, and then stays until it is killed.
func play(what, with string) {
	switch what {
	case "exit":
		fmt.Println("last words")
		os.Exit(int(with[0] - '0'))
	case "refuse":
		fmt.Println("a file is damaged")
		os.Exit(int(with[0] - '0'))
	case "stop badly":
		signals := make(chan os.Signal, 1)
		signal.Notify(signals, syscall.SIGTERM)
		go func() { <-signals; os.Exit(1) }()
	case "say":
		fmt.Println(with)
	case "dial":
		defer must(net.Dial("tcp", with)).Close()
	}
	fmt.Println("is ready")
	time.Sleep(time.Hour)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	if !processtest.Poll(suite.Timeout(), 2*time.Millisecond, holds) {
		t.Fatal("still not so:", what)
	}
}

// newFakes makes two members that are not started yet. The channel has what Fail is told.
func newFakes(t *testing.T, what, with string) (*Cluster, chan error) {
	failures := make(chan error, 10)
	c := must(New(Config{Program: Program{Path: must(os.Executable())}, Dir: t.TempDir(),
		Members: 2, Flags: []string{"--play", what, with}, Fail: func(e error) { failures <- e }}))
	t.Cleanup(c.Close)
	return c, failures
}

// store gives a member a file of data, and returns its path.
func store(t *testing.T, m *Member, data []byte) string {
	path := filepath.Join(m.Dir, "member", "data")
	check(t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(t, os.WriteFile(path, data, 0o600))
	return path
}

func TestMember_ReportsWhatNoServerMayDo(t *testing.T) {
	damage := func(t *testing.T, m *Member) {
		store(t, m, []byte("data"))
		m.FlipBit(rand.New(rand.NewPCG(1, 0)))
	}
	replace := func(t *testing.T, m *Member) { damage(t, m); check(t, m.Wipe()) }
	kill := func(_ *testing.T, m *Member) { m.Kill() }
	stop := func(t *testing.T, m *Member) {
		if runtime.GOOS == "windows" {
			t.Skip("there is no SIGTERM")
		}
		check(t, m.Stop())
	}
	for _, c := range []struct {
		name, what, with string
		before, end      func(*testing.T, *Member)
		want             string // empty: nothing is reported
	}{
		{"it ends well", "exit", "0", nil, nil, "m0 exited unexpectedly"},
		{"it ends with 1", "exit", "1", nil, nil, "unexpectedly (exit status 1):\nlast words"},
		{"it is killed", "say", "all is well", nil, kill, ""},
		{"it is stopped", "say", "all is well", nil, stop, ""},
		{"it fails when stopped", "stop badly", "", nil, stop, "failed after SIGTERM"},
		{"it panics and goes on", "say", "panic: oh", nil, kill, "logged a bug"},
		{"it has a race", "say", "WARNING: DATA RACE", nil, stop, "DATA RACE"},
		{"damaged, it ends with 1", "refuse", "1", damage, nil, ""},
		{"damaged, it does not say so", "exit", "1", damage, nil, "unexpectedly (exit status 1)"},
		{"damaged, it ends with 2", "refuse", "2", damage, nil, "unexpectedly (exit status 2)"},
		{"replaced, it ends with 1", "refuse", "1", replace, nil, "unexpectedly (exit status 1)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cluster, failures := newFakes(t, c.what, c.with)
			m := cluster.Members[0]
			if c.before != nil {
				c.before(t, m)
			}
			check(t, m.Start())
			if c.end != nil {
				eventually(t, "it is ready", func() bool {
					return strings.Contains(string(must(os.ReadFile(m.Log()))), "is ready")
				})
				c.end(t, m)
			}
			eventually(t, "it has ended", func() bool { return !m.Runs() })
			var got string
			if len(failures) > 0 {
				got = (<-failures).Error()
			}
			if !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("reported %q, want %q", got, c.want)
			}
		})
	}
}

func TestFlipBit_ChangesOneBit(t *testing.T) {
	c, _ := newFakes(t, "say", "")
	m, r := c.Members[0], rand.New(rand.NewPCG(1, 0))
	store(t, m, make([]byte, 100))
	if where := m.FlipBit(r); where != "" || m.Damaged() {
		t.Fatalf("zeros are to be left alone, but it has flipped %q", where)
	}
	for range 20 {
		before := []byte("some data\x00\x00\x00 and more")
		path := store(t, m, before)
		where, flipped := m.FlipBit(r), 0
		after := must(os.ReadFile(path))
		for i, b := range after {
			flipped += bits.OnesCount8(b ^ before[i])
			if b != before[i] && where != fmt.Sprint("data at ", i) {
				t.Errorf("byte %d is changed, but it says %q", i, where)
			}
		}
		if flipped != 1 || len(after) != len(before) || !m.Damaged() {
			t.Fatalf("%q has become %q; damaged: %v", before, after, m.Damaged())
		}
	}
}

// connectTo plays a member's peer port, and returns both ends of a connection through its proxy.
func connectTo(t *testing.T, m *Member) (near, far net.Conn) {
	l := must(net.Listen("tcp", m.peer))
	defer l.Close()
	near = must(net.Dial("tcp", m.proxy))
	far = must(l.Accept())
	t.Cleanup(func() { near.Close(); far.Close() })
	return near, far
}

func send(conn net.Conn, text string) { must(io.WriteString(conn, text)) }

func expect(t *testing.T, conn net.Conn, text string) {
	t.Helper()
	check(t, conn.SetReadDeadline(time.Now().Add(suite.Timeout())))
	got := make([]byte, len(text))
	if _, err := io.ReadFull(conn, got); err != nil || string(got) != text {
		t.Fatalf("got %q, want %q: %v", got, text, err)
	}
}

// expectSilence can't fail by a slow machine: there nothing comes all the more.
func expectSilence(t *testing.T, conn net.Conn) {
	t.Helper()
	check(t, conn.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	if n, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("%d bytes have come: %v", n, err)
	}
}

func TestNetwork_HoldsBytesBackUntilTheFaultHeals(t *testing.T) {
	c, _ := newFakes(t, "say", "")
	near, far := connectTo(t, c.Members[0])
	c.Network.Set(NetworkFault{Cut: func(_, to *Member) bool { return to == c.Members[0] }})
	send(near, "held ")
	send(far, "the other direction")
	expect(t, near, "the other direction")
	expectSilence(t, far)
	c.Network.Set(NetworkFault{Delay: time.Hour})
	send(near, "back")
	expectSilence(t, far)
	c.Network.Set(NetworkFault{})
	expect(t, far, "held back")
}

func TestNetwork_ResetClosesConnections(t *testing.T) {
	c, _ := newFakes(t, "say", "")
	near, far := connectTo(t, c.Members[0])
	send(near, "first")
	expect(t, far, "first") // so the proxy has taken up the connection
	c.Network.Set(NetworkFault{Cut: func(_, _ *Member) bool { return true }})
	send(near, "lost")
	c.Network.Reset()
	for _, conn := range []net.Conn{near, far} {
		check(t, conn.SetReadDeadline(time.Now().Add(suite.Timeout())))
		if got, err := io.ReadAll(conn); len(got) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("after a reset there is %q: %v", got, err)
		}
	}
	c.Network.Set(NetworkFault{})
	near, far = connectTo(t, c.Members[0])
	send(near, "anew")
	expect(t, far, "anew")
}
