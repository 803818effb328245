package web

import (
	"net"
	"net/http"
)

// logDenial adds a request to the request log that is denied before it reaches the services.
func (s *Server) logDenial(r *http.Request, reason string) {
	var remote net.Addr
	if conn, ok := r.Context().Value(connKey{}).(net.Conn); ok {
		remote = conn.RemoteAddr()
	}
	user := ""
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		user = r.TLS.VerifiedChains[0][0].Subject.CommonName
	}
	s.requests.Deny(r.URL.Path, remote, user, reason)
}
