package shadowsource

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

func TestAsk_RequiresALeaderOnlyWhereOneIsNeeded(t *testing.T) {
	f := new(fake).serve(t)
	s, _ := open(t, Config{Endpoints: []string{f.url}})
	for request, want := range map[proto.Message]bool{
		&pb.RangeRequest{}: true, &pb.RangeRequest{Serializable: true}: false, &pb.StatusRequest{}: false,
	} {
		_, err := ask(s, f.url, request)
		f.mu.Lock()
		if err != nil || f.leader != want {
			t.Errorf("%T %v: requires a leader: %v, error %v", request, request, f.leader, err)
		}
		f.mu.Unlock()
	}
	r, err := ask(s, f.url, &pb.AuthStatusRequest{})
	if r != nil || status.Code(err) != codes.Unimplemented {
		t.Errorf("a call that the source lacks: %v, error %v", r, err)
	}
	_, err = ask(s, f.url, &pb.PutRequest{})
	if err == nil || !strings.Contains(err.Error(), "does not send") {
		t.Errorf("a put: %v", err)
	}
	s.Close()
	if _, err := ask(s, f.url, &pb.RangeRequest{}); !errors.Is(err, errClosed) {
		t.Errorf("after Close: %v", err)
	}
}

// sendDatabase sends data and its hash in pieces that cut through the hash.
func sendDatabase(data []byte, spoil func([]byte) []byte) (
	send func(pb.Maintenance_SnapshotServer) error) {
	return func(stream pb.Maintenance_SnapshotServer) error {
		sum := sha256.Sum256(data)
		for piece := range slices.Chunk(spoil(slices.Concat(data, sum[:])), 21) {
			if err := stream.Send(&pb.SnapshotResponse{Blob: piece}); err != nil {
				return err
			}
		}
		return nil
	}
}

func TestLogin_IsMadeAgainWhenTheTokenIsRefused(t *testing.T) {
	f := (&fake{
		snapshot: sendDatabase([]byte("data"), slices.Clone),
		watch: func(_ *pb.WatchCreateRequest, stream pb.Watch_WatchServer) error {
			return stream.Send(revision(2, 1, 1))
		},
	}).serve(t)
	dir := t.TempDir()
	s, _ := open(t, Config{Endpoints: []string{f.url}, User: "u",
		PasswordFile: writePassword(t, dir, "one")})
	for name, call := range map[string]func() error{
		"ask":      func() error { _, err := ask(s, f.url, &pb.RangeRequest{}); return err },
		"watch":    func() error { _, err := wait(s.Watch(f.url, 2).Next); return err },
		"snapshot": func() error { _, err := snapshot(s, f.url); return err },
	} {
		for _, word := range []string{"", "one", "two"} { // off, switched on, changed
			before := f.setPassword(word)
			if word != "" {
				writePassword(t, dir, word)
			}
			if err := errors.Join(call(), call()); err != nil {
				t.Errorf("%s with the password %q: %v", name, word, err)
			}
			if logins := f.setPassword(word) - before; logins != 1 {
				t.Errorf("%s with the password %q: %d logins for two calls", name, word, logins)
			}
		}
	}
}

func TestLogin_AWrongPasswordIsNotTriedWithEachCall(t *testing.T) {
	f, dir := (&fake{password: "right"}).serve(t), t.TempDir()
	s, _ := open(t, Config{Endpoints: []string{f.url}, User: "u",
		PasswordFile: writePassword(t, dir, "HIDDEN")})
	begin := time.Now()
	for range 10 {
		_, err := ask(s, f.url, &pb.RangeRequest{})
		if err == nil || !strings.Contains(err.Error(), "--follow-user") ||
			strings.Contains(err.Error(), "HIDDEN") {
			t.Fatal(err)
		}
	}
	if logins := f.setPassword("right"); logins > 1+int(time.Since(begin)/loginRetryInterval) {
		t.Errorf("%d logins", logins)
	}
	writePassword(t, dir, "right")
	if _, err := ask(s, f.url, &pb.RangeRequest{}); err != nil {
		t.Error(err)
	}
}

func TestSnapshot_IsCheckedAndLeavesNoFile(t *testing.T) {
	data := bytes.Repeat([]byte("database"), 100)
	f := (&fake{snapshot: sendDatabase(data, slices.Clone)}).serve(t)
	s, files := open(t, Config{Endpoints: []string{f.url}})
	file, err := snapshot(s, f.url)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(io.NewSectionReader(file, 0, file.Size())); !bytes.Equal(got, data) {
		t.Errorf("%d bytes, error %v", len(got), err)
	}
	if named, err := os.ReadDir(files.dir); len(named) > 0 || err != nil {
		t.Errorf("a kill would leave %v, error %v", named, err)
	}
	file.Close()
	files.await(t, 0)
	if _, err := snapshot(s, f.url); err != nil {
		t.Fatal(err)
	}
	s.Close()
	files.await(t, 0)
}

func TestSnapshot_Fails(t *testing.T) {
	data := bytes.Repeat([]byte("database"), 100)
	for name, send := range map[string]func(pb.Maintenance_SnapshotServer) error{
		"SHA-256: flipped":   sendDatabase(data, func(b []byte) []byte { b[100]++; return b }),
		"SHA-256: cut short": sendDatabase(data, func(b []byte) []byte { return b[:500] }),
		"SHA-256: empty":     sendDatabase(data, func([]byte) []byte { return nil }),
		"made no progress": func(stream pb.Maintenance_SnapshotServer) error {
			<-stream.Context().Done()
			return nil
		},
	} {
		f := (&fake{snapshot: send}).serve(t)
		s, files := open(t, Config{Endpoints: []string{f.url}})
		want, _, spoiled := strings.Cut(name, ":")
		if !spoiled {
			s.stallTimeout = 50 * time.Millisecond
		}
		file, err := snapshot(s, f.url)
		if file != nil || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, error %v", name, file, err)
		}
		files.await(t, 0)
	}
}

func TestProbe_IsTrueForARefusalAlone(t *testing.T) {
	mute, err := net.Listen("tcp", "127.0.0.1:0") // it never accepts
	if err != nil {
		t.Fatal(err)
	}
	defer mute.Close()
	dir := processtest.SocketDir(t)
	socket, err := net.Listen("unix", filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	nobody := processtest.Addresses(t, 1)[0]
	for url, want := range map[string]bool{
		"https://" + nobody: true, "http://" + mute.Addr().String(): false,
		"unix://" + filepath.Join(dir, "gone"): true, "unix://" + socket.Addr().String(): false,
	} {
		s, _ := open(t, Config{Endpoints: []string{url}})
		refused := make(chan bool)
		s.Probe(url, func(is bool) { refused <- is })
		if got := <-refused; got != want {
			t.Errorf("%s refuses: %v", url, got)
		}
		s.Close()
		if s.Probe(url, func(is bool) { refused <- is }); <-refused {
			t.Errorf("%s refuses after Close", url)
		}
	}
	// A host has two addresses, and somebody listens at the second.
	_, number, _ := net.SplitHostPort(nobody)
	second, err := net.Listen("tcp", "127.0.0.2:"+number)
	if err != nil {
		t.Skipf("there is no second address on the loopback interface: %v", err)
	}
	defer second.Close()
	s, _ := open(t, Config{})
	if s.allRefuse(t.Context(), []string{"127.0.0.1", "127.0.0.2"}, number) ||
		s.allRefuse(t.Context(), nil, number) {
		t.Error("not all of its addresses refuse")
	}
}
