package web

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// While a member loads its data it is alive, and not ready, and says how far it is. Nobody asks the member itself, which is not there.
func TestMetrics_AMemberThatStartsSaysHowFarItIs(t *testing.T) {
	what := "half of the snapshot"
	s := &Server{config: Config{Starting: func() string { return what }}}
	there := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "there") })
	apiServer := s.withStartupStatus(there)
	ask := func(path string) (int, string) {
		w := httptest.NewRecorder()
		apiServer.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		return w.Code, w.Body.String()
	}
	if code, text := ask("/livez"); code != http.StatusOK || text != "ok\n" {
		t.Errorf("/livez: %d %q", code, text)
	}
	for _, path := range []string{"/readyz?verbose", "/readyz/linearizable_read", "/health", "/metrics"} {
		if code, text := ask(path); code != http.StatusServiceUnavailable || !strings.Contains(text, what) {
			t.Errorf("%s: %d %q", path, code, text)
		}
	}
	what = ""
	if code, text := ask("/readyz"); code != http.StatusOK || text != "there" {
		t.Errorf("/readyz of a member that is there: %d %q", code, text)
	}
}
