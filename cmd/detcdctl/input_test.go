package main

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/cmd/detcdctl/request"
)

// refusesInput runs a command that must fail, with want in its message, before it connects.
func refusesInput(t *testing.T, stdin io.Reader, want string, args ...string) {
	t.Helper()
	a, _, stderr := inProcess("detcdctl", "ETCDCTL_ENDPOINTS="+refusing(t))
	a.stdin = stdin
	code := a.run(args)
	if code == exitSuccess || a.lastConfig != nil || !strings.Contains(stderr.String(), want) {
		t.Errorf("%q: exit %d, connected: %v, said %.300q; want %q",
			args, code, a.lastConfig != nil, stderr, want)
	}
}

// New commands are covered too. Only lock takes any number of words.
func TestArguments_NoCommandDropsOne(t *testing.T) {
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		if c.Name() != "lock" {
			args := append(strings.Fields(c.CommandPath())[1:], "1", "read", "3", "4", "5")
			refusesInput(t, strings.NewReader(""), "Error: ", args...)
		}
		for _, child := range c.Commands() {
			visit(child)
		}
	}
	a, _, _ := inProcess("detcdctl")
	visit(a.rootCommand())
	for line, want := range map[string]string{
		"put k hello world":     "Quote an argument",
		"get a b c":             "too many arguments",
		"watch a b c -- echo":   "too many arguments",
		"watch -i k":            "from stdin",
		"watch -i --prefix":     "from stdin",
		"auth enabled":          "unknown command",
		"defrag --cluster true": "unknown command",

		"role grant-permission r read  z":                "empty key",
		"user add u --no-password --new-user-password=p": "choose one",
	} {
		refusesInput(t, strings.NewReader(""), want, strings.Split(line, " ")...)
	}
}

func TestTxn_UsesAllInputOrNone(t *testing.T) {
	for text, want := range map[string]string{
		`value("a") = "1" && value("b") = "no"` + "\n\nput k v\n\n\n": "one comparison per line",
		`value("a") = "1"` + "\n\n\n\nput k v\n\n":                    "exactly one empty line",
		"\nput k \"hello world\n\n\n":                                 "Close each quote",
		"\nput k 'hello\n\n\n":                                        "Close each quote",
		"\n" + `put k "{"port": 80}"` + "\n\n\n":                      "follows the closing quote",
		"\nput k two words\n\n\n":                                     "too many arguments",
		"\nput k \"caf\xe9\"\n\n\n":                                   "not UTF-8",
		"value(\"k\") = \"caf\xe9\"\n\n\n\n":                          "not UTF-8",
	} {
		refusesInput(t, strings.NewReader(text), want, "txn")
		refusesInput(t, strings.NewReader(text), want, "txn", "-i")
	}
	late := iotest.OneByteReader(strings.NewReader("\n\n\nput k v\n"))
	refusesInput(t, late, "exactly one empty line", "txn")
}

func TestTxn_InteractiveDoesNotWaitForTheEnd(t *testing.T) {
	open := io.MultiReader(strings.NewReader("\nget k\n\n\n"), iotest.ErrReader(errors.New("waits")))
	if r, err := request.ReadTxn(open, true, func(string) {}); len(r.GetSuccess()) != 1 {
		t.Errorf("%v, %v", r, err)
	}
}

// endless is input without an end or a line break.
type endless struct{}

func (endless) Read(p []byte) (int, error) { return copy(p, strings.Repeat("x", len(p))), nil }

func TestStdin_HasLimits(t *testing.T) {
	refusesInput(t, endless{}, "longer than 8388608 bytes", "put", "k")
	refusesInput(t, endless{}, "longer than 400 bytes", "txn", "--max-request-bytes=100")
	refusesInput(t, endless{}, "longer than", "user", "add", "u", "--interactive=false")
	refusesInput(t, endless{}, "longer than", "user", "add", "u")
	refusesInput(t, endless{}, "longer than", "--user=u", "get", "k")

	server := answering(t, map[string][]proto.Message{pb.KV_Put_FullMethodName: {&pb.PutResponse{}}})
	a, _, stderr := inProcess("detcdctl", "ETCDCTL_ENDPOINTS="+server)
	a.stdin = endless{}
	if a.run([]string{"watch", "-i"}); !strings.Contains(stderr.String(), "longer than") {
		t.Errorf("watch -i says %q", stderr)
	}
	a.global.maxRequestBytes = 10 << 20
	a.stdin = io.LimitReader(endless{}, 9<<20)
	if value, err := io.ReadAll(a.requestInput()); len(value) != 9<<20 {
		t.Errorf("with a raised limit, %d bytes are read: %v", len(value), err)
	}
}

func TestNewPassword_IsAWholeLine(t *testing.T) {
	const phrase = "a long pass phrase"
	for _, text := range []string{phrase, phrase + "\n", "\ufeff" + phrase + " \r\n\r\n"} {
		a, _, _ := inProcess("detcdctl")
		a.stdin = strings.NewReader(text)
		if got, err := a.newPassword("u", false); got != phrase {
			t.Errorf("%q sets %q, %v", text, got, err)
		}
		a.stdin = strings.NewReader(text)
		if got, err := a.promptPassword(""); got != phrase {
			t.Errorf("%q logs in with %q, %v", text, got, err)
		}
	}
	two := phrase + "\nroot's\n"
	refusesInput(t, strings.NewReader(two), "several lines", "user", "add", "u", "--interactive=false")

	a, _, _ := inProcess("detcdctl", "ETCDCTL_USER=root")
	a.stdin = strings.NewReader(two)
	set, err := a.newPassword("u", false)
	if login, _ := a.promptPassword(""); set != phrase || login != "root's" {
		t.Errorf("before a login, %q is set, and %q logs in: %v", set, login, err)
	}
}
