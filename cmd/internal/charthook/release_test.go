package charthook

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// fakeAPI stores objects by their path in the namespace.
type fakeAPI struct {
	mu      sync.Mutex
	objects map[string][]byte
	// writes lists the successful ones. The write after the first failAfter fails, if that is set.
	writes    []string
	failAfter int
}

func (f *fakeAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	path := strings.TrimPrefix(r.URL.Path, "/api/v1/namespaces/ns/")
	body, _ := io.ReadAll(r.Body)
	if r.Method == http.MethodPost {
		var created secret
		_ = json.Unmarshal(body, &created)
		path += "/" + created.Metadata["name"].(string)
	}
	old, exists := f.objects[path]
	switch {
	case !exists && r.Method != http.MethodPost:
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodGet:
		_, _ = w.Write(old)
	case exists && r.Method == http.MethodPost, f.failAfter > 0 && len(f.writes) == f.failAfter:
		f.failAfter = 0
		http.Error(w, `{"message": "injected"}`, http.StatusConflict)
	default:
		f.writes = append(f.writes, r.Method+" "+path)
		f.objects[path] = body
		if r.Method == http.MethodDelete {
			delete(f.objects, path)
		}
	}
}

// newRelease returns a release that never retries. pods has + for each ready pod, and - otherwise.
func newRelease(t *testing.T, pods string) (*Release, *fakeAPI) {
	f := &fakeAPI{objects: map[string][]byte{}}
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	api := &apiClient{http: server.Client(), url: server.URL, namespace: "ns",
		token: func() ([]byte, error) { return []byte("token"), nil }}
	isReady := func(_ context.Context, pod int) bool { return pods[pod] == '+' }
	return &Release{name: "kv", api: api, log: t.Output(), isReady: isReady, patience: -1}, f
}

func (f *fakeAPI) setState(data map[string]string) {
	f.objects["configmaps/kv"], _ = json.Marshal(configMap{Data: data})
}

func TestMarkBootstrapped_WaitsForAReadyMember(t *testing.T) {
	r, api := newRelease(t, "")
	if err := r.MarkBootstrapped(t.Context()); err == nil {
		t.Error("the job succeeds without the release")
	}
	api.setState(map[string]string{keyReplicas: "1"})
	probes := 0
	r.isReady = func(context.Context, int) bool {
		probes++
		return probes == 3
	}
	for range 2 { // the second run does not wait
		if err := r.MarkBootstrapped(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	state, err := get[configMap](t.Context(), r.api, "configmaps/kv")
	if err != nil || probes != 3 || state.Data[keyState] != "existing" ||
		state.Data[keyReplicas] != "1" {
		t.Errorf("after %d probes, the ConfigMap is %v, error %v", probes, state, err)
	}
}
