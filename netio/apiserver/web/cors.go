package web

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/detcd/detcd/netio/ui"
)

// withAccessControl rewrites legacy paths, and checks the host and origin.
func (s *Server) withAccessControl(next http.Handler) http.Handler {
	anyHost := len(s.config.HostWhitelist) == 0 || slices.Contains(s.config.HostWhitelist, "*")
	next = s.withCORS(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rewriteLegacyPath(r.URL)
		if host := hostname(r.Host); r.TLS == nil && !anyHost && !slices.Contains(s.config.HostWhitelist, host) {
			s.log.Warn("rejecting HTTP request to prevent DNS rebinding attacks")
			s.logDenial(r, "the host is not in --host-whitelist")
			http.Error(w, fmt.Sprintf("Request rejected to prevent DNS rebinding "+
				"(CVE-2018-5702): host %q is not in --host-whitelist. Add the host, or use TLS.",
				host), http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// withCORS refuses the requests of other web pages, and sets the CORS headers for those in --cors.
// Headers alone would only hide the response: browsers post plain text and open websockets for any
// page, without a preflight.
func (s *Server) withCORS(next http.Handler) http.Handler {
	anyOrigin := slices.Contains(s.config.CORS, "*")
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !anyOrigin {
			w.Header().Add("Vary", "Origin")
		}
		switch origin := r.Header.Get("Origin"); {
		case anyOrigin:
			allowOrigin(w, "*")
		case origin == "": // not from a page
		case slices.Contains(s.config.CORS, origin):
			allowOrigin(w, origin)
		case r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, ui.Path):
			// The web UI's files are public. Once loaded, it shows the error below.
		case !s.isOwnOrigin(r, origin):
			s.logDenial(r, "the origin is not in --cors")
			http.Error(w, fmt.Sprintf("Cross-origin request rejected: origin %q is not in "+
				"--cors. Add the origin if its pages may access this cluster.", origin),
				http.StatusForbidden)
			return
		}
		if r.Method == http.MethodOptions {
			w.WriteHeader(http.StatusOK)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// rewriteLegacyPath maps the paths of older clients to the equivalent /v3/ paths.
func rewriteLegacyPath(u *url.URL) {
	for _, prefix := range []string{"/v3beta/", "/v3alpha/"} {
		if rest, ok := strings.CutPrefix(u.Path, prefix); ok {
			u.Path = "/v3/" + rest
			if rest, ok := strings.CutPrefix(u.RawPath, prefix); ok {
				u.RawPath = "/v3/" + rest
			}
			return
		}
	}
}

func allowOrigin(w http.ResponseWriter, origin string) {
	h := w.Header()
	h.Add("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE")
	h.Add("Access-Control-Allow-Origin", origin)
	h.Add("Access-Control-Allow-Headers", "accept, content-type, authorization")
}

// isOwnOrigin reports whether origin is that of a page which this member serves, directly or
// through a proxy. The same host is not enough: any site can make its own name resolve to the
// member (DNS rebinding), unless TLS verifies the name.
func (s *Server) isOwnOrigin(r *http.Request, origin string) bool {
	u, err := url.Parse(origin)
	if err != nil || u.Host == "" {
		return false
	}
	// A proxy may have changed the Host. Pages cannot set Sec-Fetch-Site.
	same := strings.EqualFold(u.Host, r.Host) || r.Header.Get("Sec-Fetch-Site") == "same-origin"
	return same && (u.Scheme == "https" || r.TLS != nil || s.isOwnName(u.Hostname()))
}

// isOwnName reports whether host is an address, or a name that the operator has chosen.
func (s *Server) isOwnName(host string) bool {
	isHost := func(name string) bool { return strings.EqualFold(name, host) }
	return isHost("localhost") || net.ParseIP(host) != nil ||
		slices.ContainsFunc(s.config.HostWhitelist, isHost) ||
		slices.ContainsFunc(s.config.AdvertiseClientURLs,
			func(u url.URL) bool { return isHost(u.Hostname()) })
}

// hostname is a Host header without its port.
func hostname(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		return name
	}
	return strings.Trim(host, "[]")
}
