package server

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func removeGlobs(t *testing.T, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		paths, err := filepath.Glob(pattern)
		noError(t, err)
		for _, path := range paths {
			noError(t, os.RemoveAll(path))
		}
	}
}

func putKey(t *testing.T, s *Server, key string) {
	t.Helper()
	_, err := dial(t, s).Put(bounded(t), key, "v")
	noError(t, err)
}

func wantKey(t *testing.T, s *Server, key string, want bool) {
	t.Helper()
	got, err := dial(t, s).Get(bounded(t), key)
	if err != nil || (got.Count == 1) != want {
		t.Fatalf("%s should have %q: %t; got %v, error %v", s.config.Name, key, want, got, err)
	}
}

// launch starts a server without waiting for a quorum.
func launch(t *testing.T, c config.Member) *Server {
	t.Helper()
	s, err := Start(c)
	noError(t, err)
	t.Cleanup(func() { s.Close(context.Background()) })
	return s
}

// addAndStart adds the member of a configuration, after it has removed old, unless that is nil.
func addAndStart(t *testing.T, at, old *Server, c config.Member) *Server {
	t.Helper()
	client := dial(t, at)
	if old != nil {
		_, err := client.MemberRemove(bounded(t), uint64(old.instance().self))
		noError(t, err)
	}
	_, err := client.MemberAdd(bounded(t), listen.FormatURLs(c.AdvertisePeerURLs))
	noError(t, err)
	c.JoinExisting = true
	return start(t, c)
}

func restoreInto(t *testing.T, c config.Member, backup string) {
	t.Helper()
	removeGlobs(t, c.DataDir)
	_, err := offlinedir.RestoreBackup(offlinedir.RestoreOptions{Path: backup, Name: c.Name, DataDir: c.DataDir,
		InitialCluster: c.InitialCluster, InitialClusterToken: c.InitialClusterToken,
		AdvertisePeerURLs: c.AdvertisePeerURLs})
	noError(t, err)
}

// The oracle test of internal/e2e/runbook has the wipes without a --wal-dir.
func TestMarkers_RefuseTheOldIDButNotANewOne(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	walDirs := t.TempDir()
	servers := startThree(t, func(c *config.Member) {
		c.StrictReconfig = false
		c.WALDir = filepath.Join(walDirs, c.Name)
	})
	putKey(t, servers[0], "k")
	s := servers[2]
	c := s.config
	member := filepath.Join(c.DataDir, "member")
	for _, wipe := range []struct {
		before, after []string // the refused start
		walDir        string   // of the new member
	}{
		{[]string{c.DataDir, c.WALDir}, []string{c.DataDir}, c.WALDir},
		{[]string{member + "/*", c.WALDir}, nil, c.WALDir},
		{[]string{member, c.WALDir + "/*"}, nil, c.WALDir},
		{[]string{c.WALDir}, nil, c.WALDir},
		{[]string{member, c.WALDir}, nil, ""},
	} {
		stop(t, s)
		removeGlobs(t, wipe.before...)
		t.Log(wipe, refusedToStart(t, s.config))
		removeGlobs(t, wipe.after...)
		c.WALDir = wipe.walDir
		s = addAndStart(t, servers[0], s, c)
		wantKey(t, s, "k", true)
	}
}

func TestMarkers_WithTheDefaultPathAsWALDir(t *testing.T) {
	t.Parallel()
	servers := startThree(t, func(c *config.Member) {
		c.StrictReconfig = false
		c.WALDir = filepath.Join(c.DataDir, "member", "wal")
	})
	putKey(t, servers[0], "k")
	s := servers[2]
	stop(t, s)
	removeGlobs(t, filepath.Join(s.config.DataDir, "member"))
	wantKey(t, addAndStart(t, servers[0], s, s.config), "k", true)
}

func TestMarkers_TheRefusalNamesThePathsToDelete(t *testing.T) {
	for _, walDir := range []string{"", filepath.Join(t.TempDir(), "wal")} {
		c := loopback(t)
		c.WALDir = walDir
		stop(t, start(t, c))
		removeGlobs(t, filepath.Join(c.DataDir, "member", "*"), walDir)
		err := refusedToStart(t, c)
		paths := regexp.MustCompile(`purpose, delete (\S+) and (\S+)`).FindStringSubmatch(err.Error())
		if paths == nil {
			t.Fatal(err)
		}
		removeGlobs(t, paths[1:]...)
		putKey(t, start(t, c), "k")
	}
}

func TestMarkers_ADirectoryWithoutThemIsNew(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for _, dir := range []string{"wal", "snap", "snapshot", "lost+found", "wal/lost+found"} {
		c := loopback(t)
		noError(t, os.MkdirAll(filepath.Join(c.DataDir, "member", dir), 0o700))
		s := start(t, c)
		putKey(t, s, "k")
		stop(t, s)
		wantKey(t, start(t, c), "k", true)
	}
}

func TestRestore_ItsWALMovesToTheWALDirOfTheService(t *testing.T) {
	suite.Long(t, suite.RealTime)
	c := loopback(t)
	s := start(t, c)
	putKey(t, s, "k")
	backup := saved(t, dial(t, s))
	stop(t, s)
	for _, walDir := range []string{filepath.Join(c.DataDir, "wal"), t.TempDir(), ""} {
		restoreInto(t, c, backup)
		c.WALDir = walDir
		for range 2 {
			s = start(t, c)
			wantKey(t, s, "k", true)
			stop(t, s)
		}
	}
	c.WALDir = t.TempDir()
	if err := refusedToStart(t, c); !strings.Contains(err.Error(), "or move it") {
		t.Errorf("a member that has run: %v", err)
	}
}

func TestRestore_ForOtherPeersIsExplainedAndCanBeForced(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := loopback(t)
	s := start(t, c)
	putKey(t, s, "k")
	backup := saved(t, dial(t, s))
	stop(t, s)
	other := reserve(t)
	c.InitialCluster += ",other=" + other.String()
	restoreInto(t, c, backup)
	c.AdvertisePeerURLs = []url.URL{reserve(t)}
	core, lines := observer.New(zap.WarnLevel)
	c.Logger = zap.New(core)
	s = launch(t, c)
	await(t, "warning", func() bool { return lines.FilterMessageSnippet("other peer URLs").Len() > 0 })
	stop(t, s)
	c.ForceNewCluster = true
	s = start(t, c)
	wantKey(t, s, "k", true)
	if s.instance().driver.Status().HistoryID == 0 {
		t.Error("the forced start has no history id")
	}
}

// startGrown starts three members as kubeadm does: the flags of each name only the earlier ones.
func startGrown(t *testing.T) (servers []*Server) {
	var peers []string
	for i := range 3 {
		c := loopback(t)
		c.Name = fmt.Sprint("m", i)
		c.StrictReconfig = false
		c.ListenPeerURLs = []url.URL{reserve(t)}
		c.AdvertisePeerURLs = c.ListenPeerURLs
		peers = append(peers, c.Name+"="+c.ListenPeerURLs[0].String())
		c.InitialCluster = strings.Join(peers, ",")
		if i == 0 {
			servers = append(servers, start(t, c))
		} else {
			servers = append(servers, addAndStart(t, servers[0], nil, c))
		}
	}
	putKey(t, servers[0], "first")
	return servers
}

func TestFirstMember_IsWiped(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	t.Run("beside its peers, also after it was replaced", func(t *testing.T) {
		servers := startGrown(t)
		s := servers[0]
		alone := s.config
		repair := alone
		repair.RepairFromPeers = true
		repair.InitialCluster = servers[2].config.InitialCluster
		for range 2 {
			stop(t, s)
			removeGlobs(t, alone.DataDir)
			if err := refusedToStart(t, alone); !errors.Is(err, membership.ErrBootstrapped) {
				t.Fatal(err)
			}
			s = start(t, repair)
			wantKey(t, s, "first", true)
		}
	})
	t.Run("while its peers are down", func(t *testing.T) {
		servers := startGrown(t)
		for _, s := range servers {
			stop(t, s)
		}
		c := servers[0].config
		c.ForceNewCluster = true // forgotten in the manifest
		removeGlobs(t, c.DataDir)
		s := start(t, c)
		putKey(t, s, "second")
		peers := []*Server{launch(t, servers[1].config), launch(t, servers[2].config)}
		select {
		case <-s.Failed():
		case <-bounded(t).Done():
			t.Fatal("it serves beside its old cluster")
		}
		_ = s.Close(cancelledContext()) // as a failed server is closed
		wantKey(t, peers[0], "first", true)
		for _, force := range []bool{true, false} {
			c.ForceNewCluster = force
			if err := refusedToStart(t, c); !errors.Is(err, core.ErrStaleData) {
				t.Fatal(err)
			}
		}
		c.ForceNewCluster = true
		s = start(t, c)
		await(t, "foreign peers", func() bool { return len(s.instance().driver.Status().ForeignPeers) > 0 })
		wantKey(t, s, "second", true)
		wantKey(t, s, "first", false)
	})
}

func TestFirstMember_ListensOnlyAtAChosenPeerURL(t *testing.T) {
	for host, want := range map[string]bool{
		"localhost:2380": false, "127.0.0.1:0": false, "127.0.0.1:2380": true,
	} {
		c := config.Default()
		c.AdvertisePeerURLs = []url.URL{{Scheme: "http", Host: host}}
		if BootFlags(&c).Reachable != want {
			t.Errorf("%s: want %t", host, want)
		}
	}
}
