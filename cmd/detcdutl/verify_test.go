package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
)

func TestVerify_AgreesWithAStartOnVerdicts(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s, source := running(t)
	during(t, s, func(ctx context.Context, c *clientv3.Client) error { return putKeys(ctx, c, 0, 3) })
	who, _, err := boot.ReadIdentity(disk.System, source)
	if err != nil {
		t.Fatal(err)
	}
	verdict := func(member port.MemberID, empty bool) string {
		return fmt.Sprintf("cluster %x\nmember %x\nempty %t\nwhy\n", who.Cluster, uint64(member), empty)
	}
	wiped, err := disk.OpenDir(t.TempDir(), disk.DirOptions{})
	if err != nil || wiped.Close() != nil {
		t.Fatal("can't make an empty directory: ", err)
	}
	for name, c := range map[string]struct {
		dir, note string
		refused   bool
	}{
		"old copy":         {copyOf(t, source), verdict(who.Self, false), true},
		"wiped":            {wiped.Path(), verdict(who.Self, true), true},
		"unreadable":       {copyOf(t, source), "?\n", true},
		"data copied back": {copyOf(t, source), verdict(who.Self, true), false},
		"member replaced":  {copyOf(t, source), verdict(who.Self+1, false), false},
	} {
		path := filepath.Join(c.dir, datadir.MemberName, datadir.StaleName)
		if err := datadir.WriteNote(disk.System, path, c.note); err != nil {
			t.Fatal(err)
		}
		out, err := run("verify", "--data-dir", c.dir)
		if (err != nil) != c.refused || strings.Contains(out, path) != c.refused {
			t.Errorf("%s: error %v, printed %s", name, err, out)
		}
		s, err := server.Start(configFor(c.dir))
		if err == nil {
			_ = s.Close(context.Background())
		}
		if (err != nil) != c.refused {
			t.Errorf("%s: a start returns %v", name, err)
		}
	}
}
