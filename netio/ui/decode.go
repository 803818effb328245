package ui

import (
	"encoding/json"
	"io"
	"net/http"
	"time"

	"github.com/detcd/detcd/internal/decode"
)

// decodeName is the path, under Path, to which the web UI posts Kubernetes values for decoding.
const decodeName = "decode"

// The endpoint needs no login, so these and the decoder's own limits bound its cost.
const (
	maxConcurrentDecodes = 2                // includes reading and responding
	decodeTimeout        = 10 * time.Second // for a permit, and again for the client
)

// decoder responds to a posted value with a decode.Stored as JSON. It does not read the store, so
// it reveals only the client's own input.
type decoder struct {
	permits chan struct{} // semaphore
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
	// A stalled client must not keep its permit. Only tests' writers lack deadlines.
	control, deadline := http.NewResponseController(w), time.Now().Add(d.timeout)
	_ = control.SetReadDeadline(deadline)
	_ = control.SetWriteDeadline(deadline)
	// Read one byte beyond the limit, so that the decoder reports a value as too large.
	value, err := io.ReadAll(io.LimitReader(r.Body, decode.MaxBytes+1))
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
	encoder.SetEscapeHTML(false) // escaping can grow the response sixfold
	if err := encoder.Encode(stored); err != nil {
		http.Error(w, "the value is nested too deeply", http.StatusBadRequest) // or the client left
	}
}
