package main

import (
	"regexp"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// socketWriteError matches a failed write of the HTTP/2 settings, which gRPC does not label as a
// connection error. With TLS 1.3, a server can reject the client certificate at that point.
var socketWriteError = regexp.MustCompile(`^write (tcp|unix) `)

// connectionError reports whether err is a connection error, and returns its reason without gRPC's
// prefixes.
func connectionError(err error) (reason string, broken bool) {
	reason = status.Convert(err).Message()
	if _, after, found := strings.Cut(reason, "latest balancer error: "); found {
		reason = after
	} else if status.Code(err) == codes.Unavailable && socketWriteError.MatchString(reason) {
		return reason, true
	} else if !strings.HasPrefix(reason, "connection error: ") {
		return "", false
	}
	reason = strings.Trim(strings.TrimPrefix(reason, "connection error: desc = "), `"`)
	reason = strings.TrimPrefix(reason, "transport: ")
	reason = strings.TrimPrefix(reason, "Error while dialing: ")
	reason = strings.TrimPrefix(reason, "authentication handshake failed: ")
	return strings.ReplaceAll(reason, `\"`, `"`), true
}

// isConnectionLost reports whether the connection closed during a call.
func isConnectionLost(err error) bool {
	return strings.Contains(status.Convert(err).Message(), "error reading from server")
}
