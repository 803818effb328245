package bucket

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

const (
	primaryGroup = 59999
	backupGroup  = 60000
)

// asUser runs f as a user with backupGroup as a supplementary group. Without root it runs f as the
// current user.
func asUser(t *testing.T, id, gid int, f func()) {
	if os.Getuid() == 0 {
		groups, err := syscall.Getgroups()
		check(t, err)
		defer func() {
			check(t, syscall.Seteuid(0))
			check(t, syscall.Setegid(os.Getgid()))
			check(t, syscall.Setgroups(groups))
		}()
		check(t, syscall.Setgroups([]int{backupGroup}))
		check(t, syscall.Setegid(gid))
		check(t, syscall.Seteuid(id))
	}
	f()
}

// groupDir is directly in /tmp, because other users may be unable to reach t.TempDir.
func groupDir(t *testing.T, mode fs.FileMode) string {
	dir, err := os.MkdirTemp("/tmp", "detcd-bucket")
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	if os.Getuid() == 0 {
		check(t, os.Chown(dir, 0, backupGroup))
	}
	check(t, os.Chmod(dir, mode))
	return dir
}

func TestDirectory_IsSharedByAGroup(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077)) // as in the systemd unit
	for _, mode := range []fs.FileMode{0o770, 0o777 | fs.ModeSetgid} {
		b := open(t, filepath.Join(groupDir(t, mode), "prod"), Options{})
		asUser(t, 60001, 60001, func() { put(t, b, "h/log/1", []byte("first")) })
		asUser(t, 60002, 60002, func() {
			check(t, b.Check())
			put(t, b, "h/log/2", nil)
			got, err := get(b, "h/log/1")
			if string(got) != "first" {
				t.Errorf("read %q, %v", got, err)
			}
			check(t, b.Remove("h/log/1"))
			if names := list(t, b, "", ""); !slices.Equal(names, []string{"h/log/2"}) {
				t.Errorf("listed %v", names)
			}
		})
	}
}

func TestDirectory_OfAnotherGroupIsSharedByTheMembersOwn(t *testing.T) {
	dir := groupDir(t, 0o777|fs.ModeSetgid)
	check(t, os.Chown(dir, -1, os.Getgid()))
	b := open(t, dir, Options{})
	for _, id := range []int{60001, 60002} {
		asUser(t, id, primaryGroup, func() { roundTrip(t, b) })
	}
}

func TestDirectory_Modes(t *testing.T) {
	for mode, want := range map[fs.FileMode][]fs.FileMode{
		0o775:                 {0o700, 0o600},
		0o777 | fs.ModeSticky: {0o700, 0o600},
		0o775 | fs.ModeSetgid: {0o770, 0o640},
	} {
		dir := groupDir(t, mode)
		put(t, open(t, dir, Options{}), "h/a.db", nil)
		for i, name := range []string{"h", "h/a.db"} {
			info, err := os.Stat(filepath.Join(dir, name))
			check(t, err)
			if info.Mode().Perm() != want[i] {
				t.Errorf("below %v, %s has %v", mode, name, info.Mode())
			}
		}
	}
}

func TestDirectory_SkipsOnlyForeignUnreadableFolders(t *testing.T) {
	const history = "0123456789abcdef"
	dir := groupDir(t, 0o770)
	b := open(t, dir, Options{})
	asUser(t, 60001, 60001, func() {
		put(t, b, history+"/base/1", nil)
		check(t, os.Mkdir(filepath.Join(dir, "#recycle"), 0))
		check(t, os.Mkdir(filepath.Join(dir, history, "@eaDir"), 0))
		if names := list(t, b, "", ""); !slices.Equal(names, []string{history + "/base/1"}) {
			t.Errorf("listed %v", names)
		}
		check(t, os.Mkdir(filepath.Join(dir, history, "log"), 0))
		err := b.List("", "", func(string, int64) bool { return true })
		if !isPermanent(err) {
			t.Errorf("with an unreadable log: %v", err)
		}
	})
}
