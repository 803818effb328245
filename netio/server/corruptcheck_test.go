package server

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// standBefore returns a peer URL at which a member's hash is told after change has had it. change
// returns the status of the answer.
func standBefore(t *testing.T, s *Server, change func(*pb.HashKVResponse) int) string {
	t.Helper()
	pages := &peerHandler{driver: s.instance().driver, memberList: s.instance().encodedMemberList}
	front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		honest, resp := httptest.NewRecorder(), &pb.HashKVResponse{}
		pages.ServeHTTP(honest, r)
		if r.URL.Path != hashPath || json.Unmarshal(honest.Body.Bytes(), resp) != nil {
			w.WriteHeader(honest.Code)
			return
		}
		w.WriteHeader(change(resp))
		_ = json.NewEncoder(w).Encode(resp)
	}))
	front.Listener = httpOnlyListener{front.Listener}
	front.Start()
	t.Cleanup(front.Close)
	return front.URL
}

// httpOnlyListener makes net/http reject a peer handshake instead of waiting for the end of a line.
// After a rejection, but not after a timeout, a member sends over the peer's inbound connection.
type httpOnlyListener struct{ net.Listener }

func (l httpOnlyListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return httpOnlyConn{conn}, err
}

type httpOnlyConn struct{ net.Conn }

func (c httpOnlyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if slices.Contains(p[:n], 0) {
		return n, errors.New("not an HTTP request")
	}
	return n, err
}

func TestServer_ComparesItsKeysWithOthersBeforeItServes(t *testing.T) {
	suite.Long(t, suite.RealTime)
	servers := startThree(t)
	if _, err := dial(t, servers[0]).Put(bounded(t), "k", "v"); err != nil {
		t.Fatal(err)
	}
	enableAuth(t, dial(t, servers[0]))
	root := withPassword(t, servers[0], "root", "secret")
	c := servers[2].config
	c.InitialCorruptCheck = true
	stop(t, servers[2])

	// The two others are found at such URLs. They still reach each other, as they are connected.
	type place func(*Server) string
	changed := func(change func(*pb.HashKVResponse)) place {
		return func(s *Server) string {
			return standBefore(t, s, func(r *pb.HashKVResponse) int { change(r); return http.StatusOK })
		}
	}
	itself := func(s *Server) string { return s.config.AdvertisePeerURLs[0].String() }
	liar := changed(func(r *pb.HashKVResponse) { r.Hash++ })
	otherCluster := changed(func(r *pb.HashKVResponse) { r.Hash++; r.Header.ClusterId++ })
	otherMember := changed(func(r *pb.HashKVResponse) { r.Header.MemberId++ })
	compacted := changed(func(r *pb.HashKVResponse) { r.Hash++; r.CompactRevision = 1 })
	older := func(s *Server) string {
		return standBefore(t, s, func(*pb.HashKVResponse) int { return http.StatusNotFound })
	}
	late := func(s *Server) string {
		var asked atomic.Bool
		return standBefore(t, s, func(*pb.HashKVResponse) int {
			if !asked.Swap(true) {
				return http.StatusServiceUnavailable
			}
			return http.StatusOK
		})
	}
	nobody := func(*Server) string { return "unix://" + processtest.SocketDir(t) + "/nobody:1" }
	const (
		compared    = "initial corruption check passed"
		notCompared = "skipped initial corruption check"
	)
	for _, at := range []struct {
		name   string
		places [2]place
		says   string // empty: it does not start
		agree  int
	}{
		{"all agree", [2]place{itself, itself}, compared, 2},
		{"one can't tell at first", [2]place{late, itself}, compared, 2},
		{"one of two differs", [2]place{itself, liar}, "KV hash mismatch with some peers", 1},
		{"both differ", [2]place{liar, liar}, "", 0},
		{"one differs, and nobody else answers", [2]place{liar, nobody}, "", 0},
		{"one agrees, and nobody else answers", [2]place{itself, nobody}, compared, 1},
		{"strangers answer", [2]place{otherCluster, otherMember}, notCompared, 0},
		{"no hash can be compared", [2]place{compacted, older}, notCompared, 0},
	} {
		t.Run(at.name, func(t *testing.T) {
			for i, place := range at.places {
				id := uint64(servers[i].instance().self)
				if _, err := root.MemberUpdate(bounded(t), id, []string{place(servers[i])}); err != nil {
					t.Fatal(err)
				}
			}
			core, lines := observer.New(zap.InfoLevel)
			c.Logger = zap.New(core)
			s, err := Start(c)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close(context.Background())
			select {
			case <-s.Ready():
			case err := <-s.Failed():
				if at.says != "" || !errors.Is(err, ErrInconsistent) {
					t.Error(err)
				}
				return
			case <-time.After(suite.Timeout()):
				for _, line := range lines.All() {
					t.Log(line.Time.Format(time.StampMilli), line.Message, line.ContextMap())
				}
				t.Fatal("it neither serves nor fails")
			}
			said := lines.FilterFieldKey("agree").All()
			if at.says == "" || len(said) != 1 || !strings.HasPrefix(said[0].Message, at.says) ||
				len(said[0].ContextMap()["agree"].([]any)) != at.agree {
				t.Errorf("it serves, and says %v", lines.FilterMessageSnippet("corruption check").All())
			}
		})
	}
}
