//go:build linux || darwin

package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/storage/values"
)

// page returns the status and the text of a page.
func page(t *testing.T, s *Server, path string) (int, string) {
	t.Helper()
	answer, err := http.Get("http://" + s.ClientAddr().String() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer.StatusCode, string(text)
}

// awaitUnwritable waits until a member says whether it takes writes.
func awaitUnwritable(t *testing.T, s *Server, want bool) {
	t.Helper()
	for ctx := bounded(t); (s.instance().files.writeError() != nil) != want; {
		select {
		case <-ctx.Done():
			t.Fatalf("the member says %v", s.instance().files.writeError())
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// refusesWrites checks what a member that is alone does without its files.
func refusesWrites(t *testing.T, s *Server, client *clientv3.Client) {
	t.Helper()
	const why = "this member stopped accepting writes: its directory was deleted, moved or unmounted"
	if code, text := page(t, s, "/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(text, why) {
		t.Errorf("/readyz: %d %s", code, text)
	}
	if _, text := page(t, s, "/metrics"); !strings.Contains(text, "\ndetcd_files_astray 1\n") {
		t.Error("the metric says that all is well")
	}
	refused := func(what string, err error) {
		t.Helper()
		if got := status.Convert(err); got.Code() != codes.Unavailable || !strings.Contains(got.Message(), why) || !strings.Contains(got.Message(), "save a snapshot") {
			t.Errorf("%s: error %v", what, err)
		}
	}
	_, err := client.Put(bounded(t), "late", "v")
	refused("put", err)
	_, err = client.Txn(bounded(t)).Then(clientv3.OpPut("late", "v")).Commit()
	refused("txn", err)
	_, err = client.MemberAddAsLearner(bounded(t), []string{"http://127.0.0.1:1"})
	refused("member add", err)
	_, err = client.Defragment(bounded(t), s.ClientAddr().String())
	refused("defragment", err)
	if got, err := client.Get(bounded(t), "k"); err != nil || got.Count != 1 {
		t.Errorf("a linearizable read: %v, error %v", got, err)
	}
	if got, err := client.Get(bounded(t), "k", clientv3.WithSerializable()); err != nil || got.Count != 1 {
		t.Errorf("a serializable read: %v, error %v", got, err)
	}
	snapshot, err := client.Snapshot(bounded(t))
	if err != nil {
		t.Fatal(err)
	}
	defer snapshot.Close()
	if n, err := io.Copy(io.Discard, snapshot); err != nil || n == 0 {
		t.Errorf("a snapshot of %d bytes, error %v", n, err)
	}
}

// A member whose data directory is moved away notices it though nobody writes, and goes on when the
// directory is back.
func TestFiles_AreMissedByAnIdleMember(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := loopback(t)
	c.DataDir = filepath.Join(t.TempDir(), "data")
	s := start(t, c)
	client := dial(t, s)
	if _, err := client.Put(bounded(t), "k", "v"); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(c.DataDir, c.DataDir+".moved"); err != nil {
		t.Fatal(err)
	}
	awaitUnwritable(t, s, true)
	refusesWrites(t, s, client)
	if _, err := os.Stat(c.DataDir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("something was made where the directory was, error %v", err)
	}
	if err := os.Rename(c.DataDir+".moved", c.DataDir); err != nil {
		t.Fatal(err)
	}
	awaitUnwritable(t, s, false)
	if _, err := client.Put(bounded(t), "k", "w"); err != nil {
		t.Errorf("the directory is back: %v", err)
	}
	if err := s.Close(context.Background()); err != nil {
		t.Error(err)
	}
}

// A member whose data directory is deleted while clients write acknowledges nothing more, and makes
// nothing where the directory was, not even as it ends.
func TestFiles_AreMissedUnderLoad(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := loopback(t)
	c.DataDir = filepath.Join(t.TempDir(), "data")
	s := start(t, c)
	client := dial(t, s)
	if _, err := client.Put(bounded(t), "k", "v"); err != nil {
		t.Fatal(err)
	}
	ended, begun := make(chan error, 1), make(chan struct{})
	go func() {
		for n := 0; ; n++ {
			if _, err := client.Put(context.Background(), "load", "v"); err != nil {
				ended <- err
				return
			}
			if n == 10 {
				close(begun)
			}
		}
	}()
	<-begun
	if err := os.RemoveAll(c.DataDir); err != nil {
		t.Fatal(err)
	}
	awaitUnwritable(t, s, true)
	refusesWrites(t, s, client)
	if err := s.Close(context.Background()); err == nil {
		t.Error("the member has ended as if all was written")
	}
	if err := <-ended; err == nil {
		t.Error("the last write has no error")
	}
	if _, err := os.Stat(c.DataDir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("something was made where the directory was, error %v", err)
	}
}

// Clients of a cluster go to another member by themselves.
func TestFiles_OfOneMemberOfThree(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	servers := startThree(t)
	if err := os.RemoveAll(servers[0].config.DataDir); err != nil {
		t.Fatal(err)
	}
	awaitUnwritable(t, servers[0], true)
	if err := servers[0].instance().files.writeError(); !errors.Is(err, disk.ErrFilesMissing) {
		t.Errorf("the member says %v", err)
	}
	client := dial(t, servers[0])
	client.SetEndpoints(servers[0].ClientAddr().String(), servers[1].ClientAddr().String())
	for range 10 {
		if _, err := client.Put(bounded(t), "k", "v"); err != nil {
			t.Error(err)
		}
	}
}

// Large values are on the disk only. The member reads them through the files that it has open.
func TestFiles_LargeValuesAreServedWithoutThem(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for name, harm := range map[string]func(dir string) error{
		"deleted": os.RemoveAll,
		"moved":   func(dir string) error { return os.Rename(dir, dir+".moved") },
		"the newest file of values is deleted": func(dir string) error {
			return os.Remove(filepath.Join(dir, "member", "snapshot", values.Name(1)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := loopback(t)
			c.DataDir = filepath.Join(t.TempDir(), "data")
			s := start(t, c)
			client, value := dial(t, s), strings.Repeat("v", 1<<20)
			const n = 30
			for i := range n {
				if _, err := client.Put(bounded(t), fmt.Sprint("k/", i), value); err != nil {
					t.Fatal(err)
				}
			}
			file := filepath.Join(c.DataDir, "member", "snapshot", values.Name(1))
			for ctx := bounded(t); ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				if info, err := os.Stat(file); err == nil && info.Size() > 1000 {
					break // some values have left the memory
				}
			}
			if err := harm(c.DataDir); err != nil {
				t.Fatal(err)
			}
			awaitUnwritable(t, s, true)
			for i := range n {
				got, err := client.Get(bounded(t), fmt.Sprint("k/", i))
				if err != nil || string(got.Kvs[0].Value) != value {
					t.Fatalf("k/%d: error %v", i, err)
				}
			}
			snapshot, err := client.Snapshot(bounded(t))
			if err != nil {
				t.Fatal(err)
			}
			defer snapshot.Close()
			if size, err := io.Copy(io.Discard, snapshot); err != nil || size < n<<20 {
				t.Errorf("a snapshot of %d bytes, error %v", size, err)
			}
			_ = s.Close(context.Background()) // it says that files are missing
		})
	}
}

// Not one write is acknowledged into a truncated WAL, and all earlier ones can still be read.
func TestFiles_ATruncatedWALStopsWrites(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for _, idle := range []bool{false, true} {
		c := loopback(t)
		c.DataDir = t.TempDir()
		s := start(t, c)
		client := dial(t, s)
		if _, err := client.Put(bounded(t), "k", "acknowledged"); err != nil {
			t.Fatal(err)
		}
		segment := filepath.Join(s.instance().dir.LogPath(), "wal-0000000000000001.seg")
		if err := os.Truncate(segment, 0); err != nil {
			t.Fatal(err)
		}
		if idle {
			awaitUnwritable(t, s, true)
		}
		ctx, cancel := context.WithCancel(bounded(t))
		put := make(chan error, 1)
		go func() {
			_, err := client.Put(ctx, "k", "lost")
			put <- err
		}()
		awaitUnwritable(t, s, true)
		code, text := page(t, s, "/readyz")
		if code != http.StatusServiceUnavailable || !strings.Contains(text, "WAL was truncated") {
			t.Errorf("/readyz: %d %s", code, text)
		}
		got, err := client.Get(bounded(t), "k")
		if err != nil || string(got.Kvs[0].Value) != "acknowledged" {
			t.Errorf("get: %v, error %v", got, err)
		}
		cancel()
		if <-put == nil {
			t.Error("a put was acknowledged")
		}
		_ = s.Close(context.Background()) // it reports the truncation
	}
}
