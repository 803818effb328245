package main

import (
	"bytes"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// The prompt of a command whose output goes to a program is on standard error: the program does not get it, and the person sees it.
func TestPassword_PromptStaysOutOfAPipe(t *testing.T) {
	if !haveTerminals {
		t.Skip("makes terminals on Linux only")
	}
	server := answering(t, map[string][]proto.Message{
		pb.Auth_Authenticate_FullMethodName: {&pb.AuthenticateResponse{Token: "t"}},
		pb.KV_Range_FullMethodName:          {&pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Key: []byte("foo"), Value: []byte("bar")}}}},
	})
	c := ourTool(t).command(t.Context(), step{Args: []string{"--user=root", "get", "foo"}}, server)
	var piped bytes.Buffer
	c.Stdout = &piped
	if shown := runOnTerminal(t, c, "secret\n"); shown != "Password: \r\n" || piped.String() != "foo\nbar\n" {
		t.Errorf("the person sees %q, the program %q", shown, &piped)
	}
}

// A line is read up to its end, so that what follows is left for the command.
func TestPassword_TakesOneLine(t *testing.T) {
	a, stdout, _ := inProcess("detcdctl")
	a.stdin = strings.NewReader(" secret \r\nrest")
	if got, err := a.promptPassword("Password: "); got != "secret" || err != nil || stdout.String() != "Password: \n" {
		t.Errorf("%q, %v, asked %q", got, err, stdout)
	}
	if got, err := a.promptPassword(""); got != "rest" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

// Whatever goes wrong, and however much is logged, a password is not in what a command prints.
func TestPassword_IsNeverPrinted(t *testing.T) {
	suite.Long(t, suite.RealTime)
	const secret = "Xyzzy42"
	server := answering(t, nil)
	for _, c := range []step{
		{Args: []string{"--user=root:" + secret, "get", "foo"}},
		{Args: []string{"--user=root", "--password=" + secret, "get", "foo"}},
		{Args: []string{"--auth-jwt-token=" + secret, "get", "foo"}},
		{Args: []string{"get", "foo"}, Env: []string{"ETCDCTL_USER=root:" + secret, "ETCDCTL_PASWORD=" + secret}},
		{Args: []string{"get", "foo"}, Env: []string{"ETCDCTL_USER=root", "ETCDCTL_PASSWORD=" + secret}},
		{Args: []string{"user", "add", "root:" + secret}},
		{Args: []string{"user", "add", "root", "--new-user-password=" + secret}},
		{Args: []string{"user", "add", "root", "--interactive=false"}, Stdin: secret + "\n"},
		{Args: []string{"user", "passwd", "root"}, Stdin: secret + "\nanother\n"},
	} {
		for _, more := range []string{"--debug", "--no-such-flag", "--write-out=table"} {
			s := c
			s.Args = append([]string{more}, c.Args...)
			command := ourTool(t).command(t.Context(), s, server)
			command.Stdin = strings.NewReader(c.Stdin)
			printed, err := command.CombinedOutput()
			if err == nil || len(printed) == 0 || bytes.Contains(printed, []byte(secret)) {
				t.Errorf("%q: %v, printed %s", s.Args, err, printed)
			}
		}
	}
}
