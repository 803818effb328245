package apiserver

import (
	"bufio"
	"io"
	"net/http"
	"strings"

	"golang.org/x/net/http2"

	"github.com/detcd/detcd/netio/ui"
	"github.com/detcd/detcd/node/inspectpb"
)

// HoldClients makes listeners that are served from now on delay ordinary clients until Ready, and
// pass only diagnostic connections.
//
// Whole connections wait, not calls: gRPC balances calls over all endpoints that completed the
// HTTP/2 handshake, so an isolated member would attract calls that the others could serve.
//
// This is not access control. Any client can claim to be diagnostic; see call.Admitter.Admit.
func (srv *Server) HoldClients() { srv.holdClients.Store(true) }

// isDiagnostic classifies a connection by its first bytes.
func isDiagnostic(prefix io.Reader, isHTTP2 bool) bool {
	if isHTTP2 {
		return hasDiagnosticSetting(prefix)
	}
	r, err := http.ReadRequest(bufio.NewReader(prefix))
	if err != nil {
		return false
	}
	if r.Method == http.MethodPost { // browsers send Origin, API clients don't
		return r.Header.Get("Origin") != "" && strings.HasPrefix(r.URL.Path, "/v3/")
	}
	// Scripts treat /health, /readyz and /version as signs of readiness, so those wait.
	dir := r.URL.Path + "/"
	return r.URL.Path == "/" || r.URL.Path == "/metrics" ||
		strings.HasPrefix(dir, "/livez/") || strings.HasPrefix(dir, ui.Path)
}

// maxSettingsBytes is more than any client's SETTINGS frame needs.
const maxSettingsBytes = 1 << 10

func hasDiagnosticSetting(prefix io.Reader) bool {
	if _, err := io.CopyN(io.Discard, prefix, int64(len(http2.ClientPreface))); err != nil {
		return false
	}
	frames := http2.NewFramer(io.Discard, prefix)
	frames.SetMaxReadFrameSize(maxSettingsBytes)
	first, err := frames.ReadFrame()
	settings, ok := first.(*http2.SettingsFrame)
	if err != nil || !ok {
		return false
	}
	size, _ := settings.Value(http2.SettingMaxHeaderListSize)
	return size == inspectpb.DiagnosticHeaderListSize
}
