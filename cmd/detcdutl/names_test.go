package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/embed"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
)

// No name of a member, user, role or key starts a line or controls the terminal.
func TestNames_AreEscaped(t *testing.T) {
	suite.Long(t, suite.RealTime)
	const name = "a\x1b[2J\nFORGED"
	dir, ctx := t.TempDir(), t.Context()
	m, err := embed.Start(ctx, embed.Config{Dir: dir, Adjust: func(c *config.Member) {
		c.DataDir = dir
		c.Name = name
		c.InitialCluster = name + "=" + c.AdvertisePeerURLs[0].String()
	}})
	if err != nil {
		t.Fatal(err)
	}
	_, userErr := m.Client().UserAdd(ctx, name, "password")
	_, roleErr := m.Client().RoleAdd(ctx, name)
	_, putErr := m.Client().Put(ctx, name, name)
	if err := errors.Join(userErr, roleErr, putErr, m.Close()); err != nil {
		t.Fatal(err)
	}
	const escaped = `a\x1b[2J\nFORGED`
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"wal", "dump"}, escaped},
		{[]string{"wal", "dump", "-w=json"}, `"name":"a\u001b[2J\nFORGED"`},
		{[]string{"verify"}, "is in order"},
		{[]string{"export", "--to", filepath.Join(t.TempDir(), "etcd")}, escaped},
		{[]string{"recover", "--keep-members", "unknown"}, escaped},
		{[]string{"recover"}, "holds the new cluster"},
	} {
		got := fmt.Sprint(run(append(c.args, "--data-dir", dir)...))
		raw := strings.Contains(got, "\x1b") || strings.Contains(got, "\nFORGED")
		if raw || !strings.Contains(got, c.want) {
			t.Errorf("%v printed %q, want %s and no raw name", c.args, got, c.want)
		}
	}
}
