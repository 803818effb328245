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

// brokenConnection says whether an error is one of the connection, and what went wrong. gRPC puts
// its own words around that; they are left out.
func brokenConnection(err error) (why string, broken bool) {
	why = status.Convert(err).Message()
	if _, after, found := strings.Cut(why, "latest balancer error: "); found {
		why = after
	} else if status.Code(err) == codes.Unavailable && socketWriteError.MatchString(why) {
		return why, true
	} else if !strings.HasPrefix(why, "connection error: ") {
		return "", false
	}
	why = strings.Trim(strings.TrimPrefix(why, "connection error: desc = "), `"`)
	why = strings.TrimPrefix(why, "transport: ")
	why = strings.TrimPrefix(why, "Error while dialing: ")
	why = strings.TrimPrefix(why, "authentication handshake failed: ")
	return strings.ReplaceAll(why, `\"`, `"`), true
}

// lostConnection says whether a connection has ended during a call.
func lostConnection(err error) bool {
	return strings.Contains(status.Convert(err).Message(), "error reading from server")
}
