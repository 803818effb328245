package server

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/recovery"
)

// stop stops a server in good order.
func stop(t *testing.T, s *Server) {
	t.Helper()
	if err := s.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
}

func TestRecover_TakesTheLatestDirectoryOnly(t *testing.T) {
	suite.Long(t, suite.RealTime)
	c := loopback(t)
	s := start(t, c)
	if _, err := dial(t, s).Put(bounded(t), "first", "1"); err != nil {
		t.Fatal(err)
	}
	stop(t, s)
	older := t.TempDir()
	if err := os.CopyFS(older, os.DirFS(c.DataDir)); err != nil {
		t.Fatal(err)
	}
	s = start(t, c)
	last, err := dial(t, s).Put(bounded(t), "last", "2")
	if err != nil {
		t.Fatal(err)
	}
	stop(t, s)

	before, err := os.ReadFile(filepath.Join(older, "member", identityName))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := offlinedir.Recover(offlinedir.RecoverOptions{DataDir: older, Others: []string{c.DataDir}}); !errors.Is(err, offline.ErrLaterEntries) || !strings.Contains(err.Error(), "Use "+c.DataDir+" instead") {
		t.Errorf("an older copy was recovered from: error %v", err)
	}
	if after, _ := os.ReadFile(filepath.Join(older, "member", identityName)); string(after) != string(before) {
		t.Errorf("the refused directory was changed: %s", after)
	}

	done, err := offlinedir.Recover(offlinedir.RecoverOptions{DataDir: c.DataDir,
		Others: []string{older}})
	if err != nil {
		t.Fatal(err)
	}
	if done.Revision != last.Header.Revision || done.Before != last.Header.ClusterId || uint64(done.Member) != last.Header.MemberId || done.Cluster == done.Before {
		t.Errorf("recovered %+v, and the last answer was %v", done, last.Header)
	}
	s = start(t, c)
	got, err := dial(t, s).Get(bounded(t), "last")
	if err != nil || len(got.Kvs) != 1 || got.Header.ClusterId != done.Cluster || got.Header.Revision <= last.Header.Revision {
		t.Errorf("after it: %v, error %v", got, err)
	}
	stop(t, s)
	if _, err := offlinedir.Recover(offlinedir.RecoverOptions{DataDir: c.DataDir, Others: []string{older}}); err == nil || !strings.Contains(err.Error(), "can't be compared") {
		t.Errorf("directories of two clusters were compared: error %v", err)
	}
	// What was kept is a whole member's.
	c.DataDir = t.TempDir()
	if err := os.CopyFS(c.DataDir, os.DirFS(done.SetAsideDirs[0])); err != nil {
		t.Fatal(err)
	}
	if got, err := dial(t, start(t, c)).Get(bounded(t), "last"); err != nil || len(got.Kvs) != 1 || got.Header.ClusterId != done.Before {
		t.Errorf("the old data: %v, error %v", got, err)
	}
}

func TestRecover_DoesNotCommitInACanceledRound(t *testing.T) {
	suite.Long(t, suite.RealTime)
	c := loopback(t)
	stop(t, start(t, c))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := &Recovery{Setting: recovery.Setting{Name: "r1"},
		Check: func(responses []*recovery.Response) error {
			if responses[0].Claim == recovery.Built {
				cancel()
			}
			return nil
		}}
	s, err := StartWithin(ctx, c, Options{Recovery: r})
	if err == nil {
		stop(t, s)
	}
	if !errors.Is(err, context.Canceled) {
		t.Errorf("the start has the error %v", err)
	}
	if _, err := os.Stat(filepath.Join(c.DataDir, "before-r1")); err == nil {
		t.Error("the data was exchanged")
	}
}

func TestRecover_NeedsAMembersData(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "nothing")
	if _, err := offlinedir.Recover(offlinedir.RecoverOptions{DataDir: dir}); err == nil || !strings.Contains(err.Error(), dir) {
		t.Errorf("error %v", err)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("a directory was made")
	}
}
