package main

import (
	"context"
	"regexp"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestDuAndFind(t *testing.T) {
	address := startServer(t, serverBinary(t), "")
	u := undoing{t, address, connectAs(t, address, "")}
	u.do(clientv3.OpPut("logs/a/1", strings.Repeat("v", 5000)))
	u.do(clientv3.OpPut("logs/a/1", ""))
	u.do(clientv3.OpPut("logs/B/2", ""))
	u.do(clientv3.OpPut("users", strings.Repeat("v", 1000)))
	u.do(clientv3.OpDelete("logs/B/2"))
	// What is recent depends on how long the server runs.
	spaces, recent := regexp.MustCompile(` +`), regexp.MustCompile(`(?m)^(.* \d+) \d+ (\S+|in all.*)$|^Writes .*\n`)
	for _, c := range []struct {
		command, want string
	}{
		{"du", "BYTES HISTORY KEYS WRITES PREFIX\n5.2 kB 5.2 kB 1 logs/\n1.1 kB 0 B 1 users\n6.3 kB 5.2 kB 2 in all\n"},
		{"du logs/ --parts=1", "BYTES HISTORY KEYS WRITES PREFIX\n5.1 kB 5.1 kB 1 logs/a/\n5.2 kB 5.2 kB 1 in all, with 1 that are not shown\n"},
		{"find a/", "logs/a/1\n"},
		{"find logs/*", "logs/a/1\n"},
		{"find logs/* --deleted", "logs/B/2 (deleted at revision 6)\nlogs/a/1\n"},
		{"find b -i --deleted --limit=1", "logs/B/2 (deleted at revision 6)\n"},
		{"find s --prefix=u", "users\n"},
		{"find nowhere", ""},
	} {
		got := u.ctl(strings.Fields(c.command)...)
		got = strings.ReplaceAll("\n"+spaces.ReplaceAllString(got, " "), "\n ", "\n")[1:]
		got = recent.ReplaceAllString(got, "$1 $2")
		if got != c.want {
			t.Errorf("%s prints\n%s\nwant\n%s", c.command, got, c.want)
		}
	}
	if got := u.ctl("du", "--largest=1", "-w", "json"); !strings.Contains(got, `"largest":[{"key":"bG9ncy9hLzE=","bytes":5`) {
		t.Errorf("as JSON it prints %s", got)
	}
}

// A person is taken down to where keys differ, and is told why a search has found nothing. A script
// gets neither.
func TestDuAndFind_OnATerminal(t *testing.T) {
	suite.Long(t, suite.RealTime)
	address := startServer(t, serverBinary(t), "")
	u := undoing{t, address, connectAs(t, address, "")}
	for _, key := range []string{"/registry/pods/a/web-1", "/registry/leases/", "compact_rev_key"} {
		u.do(clientv3.OpPut(key, ""))
	}
	for _, c := range []struct {
		terminal      bool
		command, want string
	}{
		{false, "du", "  /\n.*  compact_rev_key\n.*  in all\n"},
		{true, "du", "  /registry/pods/\n.*  /registry/leases/\n.*  compact_rev_key\n.*  total\n"},
		{true, "du --parts=2", "  /registry/leases/\n.*  total, including 1 not shown\n"},
		{true, "du /", "PREFIX\n.*  /registry/\n.*  total\n"},
		{false, "du /registry/leases --descend", "PREFIX\n.*  /registry/leases/\n.*  in all\n"},
		{false, "find pods/*/web-*", "^$"},
		{true, "find pods/*/web-*", `^No key matches.* try '\*pods/\*/web-\*'`},
		{true, "find nowhere", "^No key matches. --deleted"},
		{true, "find *pods/*/web-*", "^/registry/pods/a/web-1\n$"},
	} {
		a, stdout, stderr := inProcess("detcdctl", "ETCDCTL_ENDPOINTS="+address)
		a.terminal = c.terminal
		code := a.run(strings.Fields(c.command))
		said := stdout.String() + stderr.String()
		if code != exitSuccess || !regexp.MustCompile(c.want).MatchString(said) {
			t.Errorf("%+v: exit %d, it says\n%s", c, code, said)
		}
	}
}

func TestOwnCommands_SayThatTheyNeedDetcd(t *testing.T) {
	l, _ := endpoint(t)
	etcd := grpc.NewServer()
	pb.RegisterMaintenanceServer(etcd, onlyStatus{})
	go etcd.Serve(l)
	defer etcd.Stop()
	for _, command := range []string{"du", "find k", "blame k", "top", "report", "events"} {
		a, stdout, stderr := inProcess("detcdctl", "ETCDCTL_ENDPOINTS="+l.Addr().String(),
			"ETCDCTL_COMMAND_TIMEOUT=1m")
		a.run(strings.Fields(command))
		said := stdout.String() + stderr.String()
		if !strings.Contains(said, "needs detcd") || strings.Contains(said, "unknown service") {
			t.Errorf("%s says %s", command, said)
		}
	}
}

// onlyStatus is a server that knows one of etcd's calls, and none of detcd's.
type onlyStatus struct {
	pb.UnimplementedMaintenanceServer
}

func (onlyStatus) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{}, nil
}
