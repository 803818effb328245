package web

import (
	"net/http"
	"strings"

	"github.com/detcd/detcd/netio/ui"
)

// noPage is what a member says that does not serve the page for browsers.
const noPage = "404 page not found\n\nThis is a detcd member. To serve the web UI, start it with " +
	"--ui, and without --enable-grpc-gateway=false.\n`detcdctl ui` opens the same web UI " +
	"regardless of these flags."

// handlePage serves the page for browsers, or says how to get it. It leads browsers there from the
// root. For programs the root stays what it is in etcd: not found.
func (s *Server) handlePage(mux *http.ServeMux) {
	page := ui.Handler()
	lead := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "."+ui.Path) // a proxy may serve the member below a path
		w.WriteHeader(http.StatusFound)
	}
	if !s.config.UI || !s.config.Gateway {
		lead = func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, noPage, http.StatusNotFound)
		}
		page = http.HandlerFunc(lead)
		mux.Handle(strings.TrimSuffix(ui.Path, "/"), page) // and no redirect to what is not there
	}
	mux.Handle(ui.Path, page)
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || !strings.Contains(r.Header.Get("Accept"), "text/html") {
			http.NotFound(w, r)
			return
		}
		lead(w, r)
	})
}
