package capacity

import (
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/logging"
)

// Files and connections share the process's descriptor limit. The member reserves some for its
// files and peers. Clients get the rest, and further connections are rejected.

const (
	// reservedDescriptors are kept for the member's files and known peers. etcd reserves as many.
	reservedDescriptors = 150
	// minMetricsConns of the reserved descriptors are for health checks and metrics, which matter
	// most when there are too many clients. A high limit allows up to maxMetricsConns, so a monitor
	// that leaks connections does not lock out another.
	minMetricsConns, maxMetricsConns = 32, 1024
	// maxPeerHandshakes bounds unidentified peer connections. It applies twice: to TLS handshakes,
	// and to peer handshakes.
	maxPeerHandshakes = 128
	// maxValueFiles bounds Descriptors.ValueFiles. They then hold 128 GiB.
	maxValueFiles = 2048
	// lowClientLimit is the number of client connections below which a warning is logged.
	lowClientLimit = 1024
	// recommendedDescriptors is the limit that distributions set for etcd.
	recommendedDescriptors = 65536
	// unlimitedDescriptors stands for "no limit".
	unlimitedDescriptors = 1 << 30
	// shortageLogInterval is the minimum time between warnings about exhausted descriptors.
	shortageLogInterval = 10 * time.Second
)

// Descriptors divides the file descriptor limit among its users.
type Descriptors struct {
	limit int
	// MaxClients bounds Clients, and maxMetrics bounds Metrics. MaxPendingConns is the limit on
	// pending peer handshakes (transport.Config).
	MaxClients, maxMetrics, MaxPendingConns int
	// ValueFiles is how many value files may stay open beyond the reserved descriptors.
	ValueFiles int
	// Clients and Metrics each limit the connections of a group of listeners.
	Clients, Metrics *listen.Limit

	log        *zap.Logger
	logLimiter *logging.RateLimiter
}

// divideDescriptors computes the connection limits for a descriptor limit.
func divideDescriptors(limit uint64) (Descriptors, error) {
	d := Descriptors{limit: int(min(limit, unlimitedDescriptors))}
	available := d.limit - reservedDescriptors
	if available <= 0 {
		return d, fmt.Errorf("file descriptor limit of etcd process is too low; please set "+
			"higher: it is %d, of which %d are reserved for the member's own files (ulimit -n, "+
			"or LimitNOFILE in systemd; %d is recommended)",
			limit, reservedDescriptors, recommendedDescriptors)
	}
	d.MaxPendingConns = max(1, min(maxPeerHandshakes, available/16))
	d.maxMetrics = max(minMetricsConns, min(maxMetricsConns, available/32))
	if d.limit >= recommendedDescriptors/2 {
		d.ValueFiles = min(maxValueFiles, available/64)
	}
	d.MaxClients = max(1, available-d.ValueFiles-2*d.MaxPendingConns-(d.maxMetrics-minMetricsConns))
	return d, nil
}

// ShareDescriptors divides this process's descriptor limit.
func ShareDescriptors(log *zap.Logger) (*Descriptors, error) {
	d, err := divideDescriptors(DescriptorLimit())
	if err != nil {
		return nil, err
	}
	if d.MaxClients < lowClientLimit {
		log.Warn("file descriptor limit is low; raise it (ulimit -n, or LimitNOFILE in systemd)", zap.Int("limit", d.limit),
			zap.Int("recommended-limit", recommendedDescriptors), zap.Int("client-connections", d.MaxClients))
	}
	d.log, d.logLimiter = log, logging.NewRateLimiter(shortageLogInterval)
	d.Clients, d.Metrics = d.newConnLimit("clients", d.MaxClients), d.newConnLimit("metrics", d.maxMetrics)
	return &d, nil
}

// newConnLimit returns a connection limit that logs its rejections.
func (d *Descriptors) newConnLimit(portName string, maxConns int) *listen.Limit {
	return listen.NewLimit(maxConns, func(c net.Conn) {
		if suppressed, ok := d.logLimiter.Allow(portName); ok {
			d.log.Warn("rejected client connection: file descriptor limit reached; raise it "+
				"(ulimit -n, or LimitNOFILE in systemd), or check clients for connection leaks",
				zap.String("port", portName), zap.String("remote-addr", c.RemoteAddr().String()), zap.Int("limit", d.limit),
				zap.Int("connections", maxConns), zap.Int("left-out", suppressed))
		}
	})
}

// FileWaits logs that a file waits for a descriptor.
func (d *Descriptors) FileWaits(path string, err error) {
	if suppressed, ok := d.logLimiter.Allow("files"); ok {
		d.log.Warn("failed to open a file: out of file descriptors; retrying for a limited time", zap.String("path", path), zap.Int("limit", d.limit),
			zap.Int("left-out", suppressed), zap.Error(err))
	}
}
