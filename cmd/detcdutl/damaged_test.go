package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/port"
)

// spoil changes one byte of a member's log: the first one of the last place that has the text.
func spoil(t *testing.T, dir, text string) {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(dir, "member", "wal", "*.seg"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("no log in %s: %v", dir, err)
	}
	for i := len(logs) - 1; i >= 0; i-- {
		f, err := os.OpenFile(logs[i], os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		content := make([]byte, written)
		if _, err := f.ReadAt(content, 0); err != nil && err != io.EOF {
			t.Fatal(err)
		}
		if at := bytes.LastIndex(content, []byte(text)); at >= 0 {
			if _, err := f.WriteAt([]byte{content[at] + 1}, int64(at)); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("%s is not in the log", text)
}

var named = regexp.MustCompile("`(detcdutl restore [^`]*)`")

// follow runs the one command for saving what is intact that a text names, and returns the
// directory that it makes.
func follow(t *testing.T, text string) string {
	t.Helper()
	found := named.FindAllStringSubmatch(text, -1)
	if len(found) != 1 {
		t.Fatalf("there is not one command in: %s", text)
	}
	words := strings.Fields(found[0][1])
	out, err := run(words[1:]...)
	if err != nil {
		t.Fatalf("%s: %v", found[0][0], err)
	}
	t.Log(out)
	for i, w := range words {
		if w == "--data-dir" {
			return words[i+1]
		}
	}
	t.Fatalf("it names no directory: %s", text)
	return ""
}

// A member that is alone has one damaged byte. Whoever refuses the directory names the command that
// saves what is intact, up to the last write before it. It works, every time.
func TestDamagedAlone_EachWayNamesTheOneThatSavesTheRest(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s, dir := running(t)
	during(t, s, func(ctx context.Context, c *clientv3.Client) error {
		for i := range 9 {
			if _, err := c.Put(ctx, fmt.Sprint("k", i), fmt.Sprint("value", i)); err != nil {
				return err
			}
		}
		_, err := c.UserAdd(ctx, "last", "secret") // makes no revision
		if err == nil {
			_, err = c.Put(ctx, "k", "bad")
		}
		return err
	})
	started := func(c config.Member) error {
		s, err := server.Start(c)
		if err == nil {
			_ = s.Close(context.Background())
		}
		return err
	}
	for bad, revision := range map[string]int64{"bad": 10, "value8": 9, "value3": 4} {
		damaged := copyOf(t, dir)
		spoil(t, damaged, bad)
		forced := configFor(damaged)
		forced.ForceNewCluster = true
		_, recovering := run("recover", "--data-dir", damaged)
		_, exporting := run("export", "--data-dir", damaged, "--to", damaged+".etcd")
		_, hashing := run("hashkv", damaged)
		var command string
		for name, err := range map[string]error{"a start": started(configFor(damaged)), "--force-new-cluster": started(forced), "recover": recovering, "export": exporting, "hashkv": hashing} {
			if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("up to revision %d is intact", revision)) || strings.Contains(err.Error(), "--repair-from-peers") {
				t.Fatalf("%s, %s: error %v", name, bad, err)
			}
			if said := named.FindString(err.Error()); command == "" {
				command = said
			} else if said != command {
				t.Errorf("%s names %s, and another one %s", name, said, command)
			}
		}
		during(t, restarted(t, follow(t, command)), func(ctx context.Context, c *clientv3.Client) error {
			got, err := c.Get(ctx, "k", clientv3.WithPrefix())
			if err == nil && (!isAt(ctx, c, got.Header.Revision, revision) || got.Count != revision-1) {
				t.Errorf("%s: the new cluster has %d keys at revision %d, want revision %d", bad, got.Count, got.Header.Revision, revision)
			}
			if users, e := c.UserList(ctx); e != nil || (len(users.Users) == 1) != (bad == "bad") {
				t.Errorf("%s: its users are %v, error %v", bad, users, e)
			}
			return err
		})
	}
}

// The log of a member that is alone is lost as a whole. Its snapshot is what is left, and the
// command that saves it works without a log, too.
func TestLostLog_TheSnapshotIsSaved(t *testing.T) {
	c := configFor(t.TempDir())
	c.SnapshotEntries = 10
	s, err := server.Start(c)
	if err != nil {
		t.Fatal(err)
	}
	<-s.Ready()
	during(t, s, func(ctx context.Context, c *clientv3.Client) error {
		for i := range 30 {
			if _, err := c.Put(ctx, fmt.Sprint("k", i), "v"); err != nil {
				return err
			}
		}
		return nil
	})
	if err := os.RemoveAll(filepath.Join(c.DataDir, "member", "wal")); err != nil {
		t.Fatal(err)
	}
	_, recovering := run("recover", "--data-dir", c.DataDir)
	s, starting := server.Start(c)
	if starting == nil {
		_ = s.Close(context.Background())
	}
	for _, err := range []error{recovering, starting} {
		if err == nil || !strings.Contains(err.Error(), "is intact") {
			t.Fatalf("error %v", err)
		}
		made := follow(t, err.Error())
		if out, err := run("verify", "--data-dir", made); err != nil {
			t.Errorf("what is saved is not in order: %v, printed %s", err, out)
		}
		if err := os.RemoveAll(made); err != nil {
			t.Fatal(err)
		}
	}
}

// The same byte is damaged where others belong to the cluster. They have the data: only where they
// are lost, too, it is saved from here.
func TestDamagedWithOthers_NamesBothWays(t *testing.T) {
	s, dir := running(t)
	during(t, s, func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.MemberAddAsLearner(ctx, []string{"http://127.0.0.1:9"})
		if err == nil {
			_, err = c.Put(ctx, "k", "value")
		}
		if err == nil {
			_, err = c.Put(ctx, "k", "bad")
		}
		return err
	})
	spoil(t, dir, "bad")
	s, err := server.Start(configFor(dir))
	if err == nil {
		_ = s.Close(context.Background())
		t.Fatal("it starts")
	}
	repair, save := strings.Index(err.Error(), "--repair-from-peers"), strings.Index(err.Error(), "Only if the other members are permanently lost: All data up to revision 2 is intact")
	if repair < 0 || save < repair {
		t.Errorf("error %v", err)
	}
	follow(t, err.Error())
}

// A copy that was made while the member ran has a note of how far the log reaches that is newer
// than the log. No member starts with it. Who only reads it, or begins a new cluster with it, can
// do so, and is told.
func TestCopyOfARunningMember(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s, dir := running(t)
	var log string
	during(t, s, func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Put(ctx, "k", "1")
		log = copyOf(t, filepath.Join(dir, "member", "wal")) // first the log, and the rest later
		if err == nil {
			_, err = c.Put(ctx, "k", "2")
		}
		return err
	})
	mixed := func() string {
		dir := copyOf(t, dir)
		wal := filepath.Join(dir, "member", "wal")
		if err := errors.Join(os.RemoveAll(wal), os.Rename(copyOf(t, log), wal)); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	const told = "a torn copy, made while the member was running"
	for _, args := range [][]string{{"hashkv", "DIR"}, {"export", "--data-dir", "DIR", "--to", "DIR.etcd"}, {"recover", "--data-dir", "DIR"}} {
		dir := mixed()
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "DIR", dir)
		}
		if out, err := run(args...); err != nil || !strings.Contains(out, told) {
			t.Errorf("%v: error %v, printed %s", args, err, out)
		}
	}
	if out, err := run("verify", "--data-dir", mixed()); exitCode(err) != exitDamaged || !strings.Contains(out, "made while the member was running") {
		t.Errorf("verify: error %v, printed %s", err, out)
	}
	s, err := server.Start(configFor(mixed()))
	if err == nil {
		_ = s.Close(context.Background())
		t.Fatal("a member starts that has forgotten what it acknowledged")
	}
	if !strings.Contains(err.Error(), "made while the member was running") {
		t.Errorf("it does not say what this looks like: %v", err)
	}
	during(t, restarted(t, follow(t, err.Error())), func(ctx context.Context, c *clientv3.Client) error {
		got, err := c.Get(ctx, "k")
		if err == nil && (len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "1") {
			t.Errorf("the new cluster has %v", got)
		}
		return err
	})
}

// A log ends early, and its last entries make no revision. They are intact like those before, so the
// command that saves what is intact has them: the new cluster is not left without authentication.
func TestLogEndsEarly_WhatFollowsTheLastRevisionIsSaved(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s, dir := running(t)
	var lease *clientv3.LeaseGrantResponse
	during(t, s, func(ctx context.Context, c *clientv3.Client) (leased error) {
		_, put := c.Put(ctx, "secret", "1")
		lease, leased = c.Grant(ctx, 3600)
		_, added := c.UserAdd(ctx, "root", "password")
		_, granted := c.UserGrantRole(ctx, "root", "root")
		_, enabled := c.AuthEnable(ctx)
		return errors.Join(put, leased, added, granted, enabled)
	})
	wal := filepath.Join(dir, "member", "wal")
	short := copyOf(t, wal)
	if err := errors.Join(restarted(t, dir).Close(t.Context()), os.RemoveAll(wal), os.Rename(short, wal)); err != nil {
		t.Fatal(err)
	}
	s, err := server.Start(configFor(dir))
	if err == nil {
		_ = s.Close(context.Background())
		t.Fatal("a member starts that has forgotten what it acknowledged")
	}
	saved, err := offlinedir.ReadDataDir(follow(t, err.Error()), "", true)
	if err != nil {
		t.Fatal(err)
	}
	on, _ := saved.State.Auth()
	if _, leased := saved.State.Lease(int64(lease.ID)); !on || !leased || len(saved.State.Users()) != 1 {
		t.Errorf("authentication is on: %v, the lease is there: %v, users %v", on, leased, saved.State.Users())
	}
}

// The others have found that a member's state is wrong. All its checksums are right, so only its
// note tells. No command takes the data for sound, until somebody who knows better removes the note.
func TestFoundCorrupt_NoCommandTakesItForSound(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s, dir := running(t)
	var self uint64
	during(t, s, func(ctx context.Context, c *clientv3.Client) error {
		put, err := c.Put(ctx, "k", "v")
		if err == nil {
			self = put.Header.MemberId
		}
		return err
	})
	noted := func(member uint64) string {
		dir := copyOf(t, dir)
		d, err := disk.OpenDir(dir, disk.DirOptions{})
		if err != nil {
			t.Fatal(err)
		}
		start := boot.Start{FileSystem: disk.System, Dir: d.Dir}
		why := fmt.Errorf("%w: at entry 5 it differs", integrity.ErrDiffers)
		if err := errors.Join(start.WriteCorruptMarker(port.MemberID(member), why), d.Close()); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	for _, command := range []string{
		"verify --data-dir DIR", "export --data-dir DIR --to DIR.new", "recover --data-dir DIR",
		"restore --from DIR --data-dir DIR.new --to-revision 2",
	} {
		in := func(dir string) (string, error) {
			return run(strings.Fields(strings.ReplaceAll(command, "DIR", dir))...)
		}
		dir := noted(self)
		note := filepath.Join(dir, "member", "CORRUPT")
		out, err := in(dir)
		if said := fmt.Sprint(out, err); err == nil || !strings.Contains(said, "at entry 5 it differs") || !strings.Contains(said, note) {
			t.Errorf("%s: error %v, printed %s", command, err, out)
			continue
		}
		if err := os.Remove(note); err != nil {
			t.Fatal(err)
		}
		if out, err := in(dir); err != nil {
			t.Errorf("%s, without the note: error %v, printed %s", command, err, out)
		}
		if out, err := in(noted(self + 1)); err != nil {
			t.Errorf("%s, with the note of a member that was replaced: error %v, printed %s", command, err, out)
		}
	}
	// Its hash is what one wants to compare.
	if out, err := run("hashkv", noted(self)); err != nil || !strings.Contains(out, "at entry 5 it differs") || !strings.HasSuffix(out, ", 2, -1\n") {
		t.Errorf("hashkv: error %v, printed %s", err, out)
	}
}

// A data directory was put aside, with its log, which lay apart. A new member with the same ids has
// its log there now. The old directory still names that place.
func TestRestore_TakesNoOtherLogForThatOfACopy(t *testing.T) {
	suite.Long(t, suite.RealTime)
	c := configFor(t.TempDir())
	c.WALDir = filepath.Join(t.TempDir(), "wal")
	lives := func(value string) {
		s, err := server.Start(c)
		if err != nil {
			t.Fatal(err)
		}
		<-s.Ready()
		during(t, s, func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.Put(ctx, "k", value)
			return err
		})
	}
	restore := func(from string, more ...string) (string, error) {
		made := filepath.Join(t.TempDir(), "made")
		_, err := run(append([]string{"restore", "--from", from, "--data-dir", made, "--to-revision", "2"}, more...)...)
		if err != nil {
			return "", err
		}
		return run("hashkv", made)
	}
	lives("old")
	old, oldLog := copyOf(t, c.DataDir), c.WALDir+".old"
	want, err := restore(old)
	if err != nil {
		t.Fatalf("while the log is still its own: %v", err)
	}
	if err := os.Rename(c.WALDir, oldLog); err != nil {
		t.Fatal(err)
	}
	c.DataDir = t.TempDir()
	lives("new")
	if got, err := restore(old); err == nil || !strings.Contains(err.Error(), "--from-wal-dir") {
		t.Errorf("with the other log: the hash %q, want %q; error %v", got, want, err)
	}
	if got, err := restore(old, "--from-wal-dir", oldLog); err != nil || got != want {
		t.Errorf("with its own log: the hash %q, want %q; error %v", got, want, err)
	}
}
