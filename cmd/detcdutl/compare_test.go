package main

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/node/offline"
)

// restarted starts a member on a data directory that there is.
func restarted(t *testing.T, dir string) *server.Server {
	t.Helper()
	c := configFor(dir)
	s, err := server.Start(c)
	if err != nil {
		t.Fatal(err)
	}
	select {
	case <-s.Ready():
	case <-time.After(suite.Timeout()):
		t.Error("not ready")
	}
	return s
}

// during calls a client of a member, and then stops the member.
func during(t *testing.T, s *server.Server, do func(ctx context.Context, c *clientv3.Client) error) {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{s.ClientAddr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	if err := errors.Join(do(ctx, c), s.Close(context.Background())); err != nil {
		t.Fatal(err)
	}
}

// written is more than any of these tests writes to a file. The rest of a log is room that is
// reserved.
const written = 1 << 20

func copyOf(t *testing.T, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "copy")
	if err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		place := to + strings.TrimPrefix(path, dir)
		if err != nil || e.IsDir() {
			return errors.Join(err, os.MkdirAll(place, 0o700))
		}
		from, err := os.Open(path)
		if err != nil {
			return err
		}
		defer from.Close()
		info, err := from.Stat()
		if err != nil {
			return err
		}
		begin := make([]byte, min(info.Size(), written))
		if _, err := io.ReadFull(from, begin); err != nil {
			return err
		}
		return errors.Join(os.WriteFile(place, begin, 0o600), os.Truncate(place, info.Size()))
	}); err != nil {
		t.Fatal(err)
	}
	return to
}

// A cluster of two, one of which lags. Each command that begins a cluster with the data of the one
// that lags says so, or refuses if it was given the other one's.
func TestBeginningFromAMemberThatLags(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s, late := running(t)
	during(t, s, func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.MemberAddAsLearner(ctx, []string{"http://127.0.0.1:9"})
		if err == nil {
			_, err = c.Put(ctx, "k", "old")
		}
		return err
	})
	lags := copyOf(t, late)
	during(t, restarted(t, late), func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Put(ctx, "k", "new")
		return err
	})
	for name, args := range map[string][]string{
		"export":  {"--to", "NEW", "--data-dir"},
		"restore": {"--to-revision", "2", "--data-dir", "NEW", "--from"},
		"recover": {"--data-dir"},
	} {
		t.Run(name, func(t *testing.T) {
			command := func(dir string) []string {
				made := filepath.Join(t.TempDir(), "made")
				return append([]string{name}, append(strings.Fields(strings.ReplaceAll(strings.Join(args, " "), "NEW", made)), dir)...)
			}
			_, err := run(append(command(lags), "--compare-with", late)...)
			if !errors.Is(err, offline.ErrLaterEntries) || !strings.Contains(err.Error(), "Use "+late+" instead") {
				t.Errorf("with a later directory beside it: error %v", err)
			}
			if out, err := run(append(command(copyOf(t, late)), "--compare-with", lags)...); err != nil || !strings.Contains(out, lags+" ends with entry") {
				t.Errorf("with an earlier directory beside it: error %v, printed %s", err, out)
			}
			out, err := run(command(copyOf(t, lags))...)
			if err != nil || !strings.Contains(out, "this member's log was not compared with (no name) (") || !strings.Contains(out, "Writes that only they have are lost") {
				t.Errorf("without a comparison: error %v, printed %s", err, out)
			}
			if name == "export" && !strings.Contains(out, ": revision 2.") {
				t.Errorf("it does not say what it has: %s", out)
			}
		})
	}
}
