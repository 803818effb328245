package tls

import (
	"crypto/tls"
	"errors"
	"io"
	"time"

	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/node/port"
)

// rejectionLogInterval is the minimum time between lines about the same failure from the same host.
const rejectionLogInterval = time.Second

// Rejections logs the failed handshakes of one endpoint, with etcd's message.
type Rejections struct {
	log     port.Logger
	message string
	limiter *logging.RateLimiter
}

// NewRejections returns a Rejections for the named endpoint.
func NewRejections(log port.Logger, endpoint string) *Rejections {
	return &Rejections{log: log, message: "rejected connection on " + endpoint + " endpoint", limiter: logging.NewRateLimiter(rejectionLogInterval)}
}

// Record logs a failed handshake. Any remote party can cause one, so similar lines are
// rate-limited.
func (r *Rejections) Record(c *Conn, err error) {
	kv := []any{"remote-addr", c.RemoteAddr(), "server-name", logging.Truncate(c.ConnectionState().ServerName)}
	if errors.Is(err, io.EOF) {
		// A connection that closes without sending data is only a port probe.
		r.log.Log(port.Debug, r.message, append(kv, "error", err)...)
		return
	}
	suppressed, ok := r.limiter.AllowFailure(c, err)
	if !ok {
		return
	}
	kv = append(append(kv, RejectionFields(err)...), "error", stableError(err))
	if suppressed > 0 {
		kv = append(kv, "left-out", suppressed)
	}
	r.log.Log(port.Warn, r.message, kv...)
}

// RejectionFields returns log fields that identify the rejected certificate, if err is a
// verification error.
func RejectionFields(err error) []any {
	var verifyErr *tls.CertificateVerificationError
	if !errors.As(err, &verifyErr) || len(verifyErr.UnverifiedCertificates) == 0 {
		return nil
	}
	c := verifyErr.UnverifiedCertificates[0]
	return []any{"subject", logging.Truncate(c.Subject.String()), "issuer", logging.Truncate(c.Issuer.String())}
}
