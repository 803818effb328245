package server

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/detcd/detcd/netio/config"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Two members can't dial the third one, as nobody listens where it says that it is. It can dial
// them. All serve, and two of them go on without the other one.
func TestServer_AMemberThatOthersCantDialTakesPart(t *testing.T) {
	servers := startThree(t, func(c *config.Member) {
		if c.Name == "m2" {
			c.ListenPeerURLs = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
		}
	})
	active := fmt.Sprintf(`etcd_network_active_peers{Local="%s",Remote="%s"} 1`, formatID(servers[1].instance().self), formatID(servers[2].instance().self))
	if all := metricsOf(t, servers[1]); !strings.Contains(all, active) {
		t.Errorf("the metrics have no %s", active)
	}
	stop(t, servers[0])
	for _, s := range servers[1:] {
		if _, err := dial(t, s).Put(bounded(t), "k", "v"); err != nil {
			t.Errorf("with one member down: %v", err)
		}
	}
}

// New peer URLs are announced before anybody listens there. The cluster goes on, and whatever is
// wrong can be put right.
func TestServer_MemberUpdatesCutNobodyOff(t *testing.T) {
	servers := startThree(t)
	client := dial(t, servers[0])
	for round := range 2 {
		for i, s := range servers {
			if _, err := client.MemberUpdate(bounded(t), uint64(s.instance().self), []string{fmt.Sprintf("https://127.0.0.1:%d", 1+3*round+i)}); err != nil {
				t.Fatalf("round %d, member %d: %v", round, i, err)
			}
		}
	}
	for i, s := range servers {
		c := dial(t, s)
		if _, err := c.Put(bounded(t), "k", "v"); err != nil {
			t.Errorf("put at member %d: %v", i, err)
		}
		if _, err := c.Get(bounded(t), "k"); err != nil {
			t.Errorf("get at member %d: %v", i, err)
		}
	}
	checkPeerPages(t, servers[1], client)
}

// checkPeerPages asks for the pages on a member's peer URL.
func checkPeerPages(t *testing.T, s *Server, client *clientv3.Client) {
	t.Helper()
	list, err := client.MemberList(bounded(t))
	if err != nil {
		t.Fatal(err)
	}
	var members []string
	for _, m := range list.Members {
		members = append(members, fmt.Sprintf(`{"id":%d,"peerURLs":["%s"],"name":"%s","clientURLs":["%s"]}`, m.ID, m.PeerURLs[0], m.Name, m.ClientURLs[0]))
	}
	fromPage := httptest.NewRequest("GET", "/members", nil)
	fromPage.Header.Set("Origin", "http://site.test")
	refusal := httptest.NewRecorder()
	new(peerHandler).ServeHTTP(refusal, fromPage)
	if refusal.Code != http.StatusForbidden {
		t.Errorf("a web page got status %d", refusal.Code)
	}
	for _, c := range []struct {
		method, path, want string
		code               int
	}{
		{"GET", "/version", `{"etcdserver":"3.7.5","etcdcluster":"3.7.0","storage":"3.7.0"}`, 200},
		{"GET", "/members", "[" + strings.Join(members, ",") + "]\n", 200},
		{"POST", "/members", "Method Not Allowed\n", 405},
		{"GET", "/raft/probing", `{"OK":true,"Now":"`, 200},
		{"GET", "/health", "404 page not found\n", 404},
	} {
		r, err := http.NewRequestWithContext(bounded(t), c.method, s.config.AdvertisePeerURLs[0].String()+c.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Errorf("%s: %v", c.path, err)
			continue
		}
		body, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		if err != nil || answer.StatusCode != c.code || !strings.HasPrefix(string(body), c.want) {
			t.Errorf("%s %s: %s, %q, error %v; want %q", c.method, c.path, answer.Status, body, err, c.want)
		}
		if cluster := answer.Header.Get("X-Etcd-Cluster-Id"); c.path == "/members" && c.code == 200 && cluster != fmt.Sprintf("%x", list.Header.ClusterId) {
			t.Errorf("cluster %q", cluster)
		}
	}
}
