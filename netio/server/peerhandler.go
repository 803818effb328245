package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/driver"
	"github.com/detcd/detcd/netio/server/recorder"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/recovery"
)

// peerHandler serves the HTTP endpoints of etcd's peer URLs, which guides use to test the port. The
// responses match etcd's exactly. Members also fetch each other's KV hashes and time series here.
type peerHandler struct {
	driver  *driver.Driver
	cluster uint64
	// memberList is transport.Config.MemberListRequest. It returns nil until the member runs.
	memberList func() []byte
	// timeSeries returns the member's last hour. Call it only once memberList returns non-nil.
	timeSeries func() *inspectpb.Numbers
	// recoveries returns the names of the recoveries that the member's disk remembers.
	recoveries func() ([]string, error)
	// hashMu allows one hash at a time, as hashing can occupy a CPU for long.
	hashMu sync.Mutex
}

// ServeHTTP implements http.Handler.
func (p *peerHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Origin") != "" {
		http.Error(w, "The peer port does not serve web pages. Use a client URL.", http.StatusForbidden)
		return
	}
	switch r.URL.Path {
	case "/version":
		p.serveJSON(w, r, p.version)
	case "/members":
		p.serveJSON(w, r, p.members)
	case hashPath:
		p.serveHashKV(w, r)
	case recorder.Path:
		p.serveTimeSeries(w, r)
	case recovery.Path:
		if done, err := p.recoveries(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		} else {
			serveReport(w, &recovery.Report{Done: done, Cluster: p.cluster})
		}
	case probePath:
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_ = json.NewEncoder(w).Encode(struct {
			OK  bool
			Now time.Time
		}{true, time.Now().UTC()})
	default:
		http.NotFound(w, r)
	}
}

// serveJSON responds with the result of value, or with 503 if that is nil.
func (p *peerHandler) serveJSON(w http.ResponseWriter, r *http.Request, value func(http.Header) []byte) {
	if !requireGet(w, r) {
		return
	}
	body := value(w.Header())
	if body == nil {
		http.Error(w, "this member is starting", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(body)
}

// requireGet reports whether r is a GET, and responds with 405 if not.
func requireGet(w http.ResponseWriter, r *http.Request) bool {
	if r.Method != http.MethodGet {
		w.Header().Set("Allow", http.MethodGet)
		http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
	}
	return r.Method == http.MethodGet
}

// hashPath is the endpoint for a pb.HashKVRequest. Request and response are JSON.
const hashPath = "/members/hashkv"

// serveHashKV serves hashPath. Unlike etcd's, the response identifies the member, and retryable
// errors have status 503.
func (p *peerHandler) serveHashKV(w http.ResponseWriter, r *http.Request) {
	if !requireGet(w, r) {
		return
	}
	req := &pb.HashKVRequest{}
	if err := json.NewDecoder(r.Body).Decode(req); err != nil {
		http.Error(w, `the body must be JSON such as {"revision":1}`, http.StatusBadRequest)
		return
	}
	if p.memberList() == nil || !p.hashMu.TryLock() {
		http.Error(w, "this member is starting, or is computing a hash for another peer", http.StatusServiceUnavailable)
		return
	}
	defer p.hashMu.Unlock()
	v := p.driver.View()
	defer v.Release()
	resp, err := call.HashKV.Finish(req, call.Outcome{View: v, Status: p.driver.Status()})
	switch {
	case errors.Is(err, rpctypes.ErrGRPCFutureRev):
		http.Error(w, rpctypes.ErrorDesc(err), http.StatusServiceUnavailable)
	case err != nil:
		http.Error(w, rpctypes.ErrorDesc(err), http.StatusBadRequest)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(resp)
	}
}

// serveTimeSeries serves recorder.Path as protobuf, since JSON cannot encode missing values (NaN).
func (p *peerHandler) serveTimeSeries(w http.ResponseWriter, r *http.Request) {
	if !requireGet(w, r) {
		return
	}
	if p.memberList() == nil {
		http.Error(w, "this member is starting", http.StatusServiceUnavailable)
		return
	}
	body, _ := proto.Marshal(p.timeSeries()) // fails only on invalid UTF-8
	w.Header().Set("Content-Type", "application/protobuf")
	_, _ = w.Write(body)
}

func (p *peerHandler) version(http.Header) []byte {
	cluster := "not_decided"
	if p.memberList() != nil {
		v := p.driver.View()
		defer v.Release()
		if decided := v.ClusterVersion(); decided != "" {
			cluster = decided
		}
	}
	return fmt.Appendf(nil, `{"etcdserver":%q,"etcdcluster":%q,"storage":%q}`, call.Version, cluster, call.StorageVersion)
}

// memberJSON is an element of etcd's /members response.
type memberJSON struct {
	ID         uint64   `json:"id"`
	PeerURLs   []string `json:"peerURLs"`
	IsLearner  bool     `json:"isLearner,omitempty"`
	Name       string   `json:"name,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
}

func (p *peerHandler) members(h http.Header) []byte {
	encoded, list := p.memberList(), &pb.MemberListResponse{}
	if encoded == nil || proto.Unmarshal(encoded, list) != nil {
		return nil
	}
	members := []memberJSON{}
	for _, m := range list.GetMembers() {
		members = append(members, memberJSON{m.GetID(), m.GetPeerURLs(), m.GetIsLearner(), m.GetName(), m.GetClientURLs()})
	}
	h.Set("X-Etcd-Cluster-Id", fmt.Sprintf("%x", p.cluster))
	body, err := json.Marshal(members)
	if err != nil {
		return nil
	}
	return append(body, '\n')
}
