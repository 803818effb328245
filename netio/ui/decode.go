package ui

import (
	"encoding/json"
	"io"
	"net/http"
	"time"

	"github.com/detcd/detcd/decode"
)

// decodeName is where, below Path, the page posts a value of Kubernetes to learn what it holds.
const decodeName = "decode"

// Anybody may post, so these and the decoder's own limits bound what it costs a member.
const (
	maxConcurrentDecodes = 2                // values that are read, decoded or answered at a time
	decodeTimeout        = 10 * time.Second // for a place among these, and again for the client
)

// decoder answers a posted value with a decode.Stored as JSON. It reads nothing of the store, so
// it tells nobody more than they have sent.
type decoder struct {
	permits chan struct{} // has an item for each value at hand
	timeout time.Duration
}

func newDecoder() *decoder {
	return &decoder{permits: make(chan struct{}, maxConcurrentDecodes), timeout: decodeTimeout}
}

// ServeHTTP implements http.Handler.
func (d *decoder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
		return
	}
	select {
	case d.permits <- struct{}{}:
		defer func() { <-d.permits }()
	case <-r.Context().Done():
		return
	case <-time.After(d.timeout):
		http.Error(w, "too many concurrent decode requests; retry later", http.StatusServiceUnavailable)
		return
	}
	// A client that stalls must not keep its place. A writer without deadlines is a test's.
	control, deadline := http.NewResponseController(w), time.Now().Add(d.timeout)
	_ = control.SetReadDeadline(deadline)
	_ = control.SetWriteDeadline(deadline)
	// With one byte more than it takes, the decoder says that the value is too large.
	value, err := io.ReadAll(io.LimitReader(r.Body, decode.BytesMax+1))
	if err != nil {
		http.Error(w, "failed to read the request body; retry", http.StatusBadRequest)
		return
	}
	stored, ok := decode.Kubernetes(value)
	if !ok {
		http.Error(w, "not a Kubernetes value", http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false) // that could make the answer six times as large
	if err := encoder.Encode(stored); err != nil {
		http.Error(w, "the value is nested too deeply", http.StatusBadRequest) // or the client has gone
	}
}
