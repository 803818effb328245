package web

import (
	"net/http"
	"strings"

	"github.com/detcd/detcd/netio/ui"
)

// uiDisabledText is the response of a member that does not serve the web UI.
const uiDisabledText = "404 page not found\n\nThis is a detcd member. To serve the web UI, start it with " +
	"--ui, and without --enable-grpc-gateway=false.\n`detcdctl ui` opens the same web UI " +
	"regardless of these flags."

// handleUI serves the web UI, or explains how to enable it. It redirects browsers there from the
// root. Other clients get 404 at the root, as in etcd.
func (s *Server) handleUI(mux *http.ServeMux) {
	handler := ui.Handler()
	serveRoot := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "."+ui.Path) // a proxy may serve the member below a path
		w.WriteHeader(http.StatusFound)
	}
	if !s.config.UI || !s.config.Gateway {
		serveRoot = func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, uiDisabledText, http.StatusNotFound)
		}
		handler = http.HandlerFunc(serveRoot)
		mux.Handle(strings.TrimSuffix(ui.Path, "/"), handler) // avoids a redirect to a missing page
	}
	mux.Handle(ui.Path, handler)
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || !strings.Contains(r.Header.Get("Accept"), "text/html") {
			http.NotFound(w, r)
			return
		}
		serveRoot(w, r)
	})
}
