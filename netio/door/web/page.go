package web

import (
	"net/http"
	"strings"

	"github.com/detcd/detcd/netio/ui"
)

// uiDisabledText is what a member says that does not serve the page for browsers.
const uiDisabledText = "404 page not found\n\nThis is a detcd member. To serve the web UI, start it with " +
	"--ui, and without --enable-grpc-gateway=false.\n`detcdctl ui` opens the same web UI " +
	"regardless of these flags."

// handleUI serves the page for browsers, or says how to get it. It leads browsers there from the
// root. For programs the root stays what it is in etcd: not found.
func (s *Server) handleUI(mux *http.ServeMux) {
	handler := ui.Handler()
	redirect := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "."+ui.Path) // a proxy may serve the member below a path
		w.WriteHeader(http.StatusFound)
	}
	if !s.config.UI || !s.config.Gateway {
		redirect = func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, uiDisabledText, http.StatusNotFound)
		}
		handler = http.HandlerFunc(redirect)
		mux.Handle(strings.TrimSuffix(ui.Path, "/"), handler) // and no redirect to what is not there
	}
	mux.Handle(ui.Path, handler)
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || !strings.Contains(r.Header.Get("Accept"), "text/html") {
			http.NotFound(w, r)
			return
		}
		redirect(w, r)
	})
}
