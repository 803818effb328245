package tls

import (
	"crypto/tls"
	"errors"
	"io"
	"time"

	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/node/port"
)

// rejectionLogInterval is the least time between two lines about handshakes that fail alike, from the same host.
const rejectionLogInterval = time.Second

// Rejections logs the handshakes that fail on one kind of port, in etcd's words.
type Rejections struct {
	log     port.Logger
	message string
	limiter *logging.Rarely
}

// NewRejections returns the log of handshakes on the ports of that name.
func NewRejections(log port.Logger, endpoint string) *Rejections {
	return &Rejections{log: log, message: "rejected connection on " + endpoint + " endpoint", limiter: logging.NewRarely(rejectionLogInterval)}
}

// Note logs a handshake that failed. Anybody can cause such lines, so those that are alike are thinned out.
func (r *Rejections) Note(c *Conn, err error) {
	kv := []any{"remote-addr", c.RemoteAddr(), "server-name", logging.Clip(c.ConnectionState().ServerName)}
	if errors.Is(err, io.EOF) {
		// Whoever comes and goes without a word only wanted to see whether the port is open.
		r.log.Log(port.Debug, r.message, append(kv, "error", err)...)
		return
	}
	suppressed, ok := r.limiter.AllowFailure(c, err)
	if !ok {
		return
	}
	kv = append(append(kv, Refused(err)...), "error", stableError(err))
	if suppressed > 0 {
		kv = append(kv, "left-out", suppressed)
	}
	r.log.Log(port.Warn, r.message, kv...)
}

// Refused says for a log line whose certificate was refused, if err is about that.
func Refused(err error) []any {
	var verifyErr *tls.CertificateVerificationError
	if !errors.As(err, &verifyErr) || len(verifyErr.UnverifiedCertificates) == 0 {
		return nil
	}
	c := verifyErr.UnverifiedCertificates[0]
	return []any{"subject", logging.Clip(c.Subject.String()), "issuer", logging.Clip(c.Issuer.String())}
}
