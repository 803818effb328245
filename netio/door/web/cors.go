package web

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// withAccessControl rewrites legacy paths, checks the host and origin, and sets CORS headers.
func (s *Server) withAccessControl(next http.Handler) http.Handler {
	anyHost, anyOrigin := allowsAll(s.config.HostWhitelist), allowsAll(s.config.CORS)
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
		switch origin := r.Header.Get("Origin"); {
		case anyOrigin:
			allowOrigin(w, "*")
		case slices.Contains(s.config.CORS, origin):
			allowOrigin(w, origin)
		}
		if !anyOrigin {
			w.Header().Add("Vary", "Origin")
		}
		if r.Method == http.MethodOptions {
			w.WriteHeader(http.StatusOK)
			return
		}
		// CORS headers only hide the response. Browsers post plain text for any page, without a
		// preflight.
		if r.Method != http.MethodGet && r.Method != http.MethodHead && !s.admitOrigin(r) {
			http.Error(w, fmt.Sprintf("Cross-origin request rejected: origin %q is not in "+
				"--cors. Add the origin if its pages may access this cluster.",
				r.Header.Get("Origin")), http.StatusForbidden)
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

func allowsAll(list []string) bool { return len(list) == 0 || slices.Contains(list, "*") }

func allowOrigin(w http.ResponseWriter, origin string) {
	h := w.Header()
	h.Add("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE")
	h.Add("Access-Control-Allow-Origin", origin)
	h.Add("Access-Control-Allow-Headers", "accept, content-type, authorization")
}

// trustsOrigin reports whether the request's origin may post, or open a websocket. Browsers do both
// for any page, and rely on the server to check. Only browsers send an origin.
func (s *Server) trustsOrigin(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	if origin == "" || allowsAll(s.config.CORS) || slices.Contains(s.config.CORS, origin) {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && strings.EqualFold(u.Host, r.Host)
}

// hostname is a Host header without its port.
func hostname(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		return name
	}
	return strings.Trim(host, "[]")
}
