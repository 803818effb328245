package capacity

import (
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/door/listen"
	"github.com/detcd/detcd/netio/logging"
)

// A process has a limited number of descriptors, for files and connections together. The member needs some of them to go on: for its files and its
// peers. Clients get what is left. Beyond that, a client's connection is refused.

const (
	// reservedDescriptors are kept for the member's own files and the connections with members that it knows; etcd keeps as many.
	reservedDescriptors = 150
	// minMetricsConns of the reserved ones are for connections that ask for the member's health or metrics: that is asked most when there are too many clients.
	// If there are many descriptors, these connections get more, up to maxMetricsConns. So a monitor that leaves its connections open does not keep
	// another one out.
	minMetricsConns, maxMetricsConns = 32, 1024
	// maxPeerHandshakes bounds the connections on the peer ports that have not said who they are. There are as many twice: in TLS handshakes, and in
	// greetings.
	maxPeerHandshakes = 128
	// If there are fewer than lowClientLimit descriptors for clients, the operator is warned.
	lowClientLimit = 1024
	// recommendedDescriptors is what distributions set for etcd.
	recommendedDescriptors = 65536
	// unlimitedDescriptors is the number that stands for "no limit".
	unlimitedDescriptors = 1 << 30
	// shortageLogInterval is the least time between two log lines about the shortage.
	shortageLogInterval = 10 * time.Second
)

// Descriptors says who may have how many.
type Descriptors struct {
	limit int
	// MaxClients bounds Clients, and maxMetrics Metrics. Newcomers is transport.Config's.
	MaxClients, maxMetrics, Newcomers int
	// Clients and Metrics bound the connections of some listeners together.
	Clients, Metrics *listen.Limit

	log        *zap.Logger
	logLimiter *logging.Rarely
}

// divideDescriptors shares limit descriptors out.
func divideDescriptors(limit uint64) (Descriptors, error) {
	d := Descriptors{limit: int(min(limit, unlimitedDescriptors))}
	available := d.limit - reservedDescriptors
	if available <= 0 {
		return d, fmt.Errorf("file descriptor limit of etcd process is too low; please set "+
			"higher: it is %d, of which %d are reserved for the member's own files (ulimit -n, "+
			"or LimitNOFILE in systemd; %d is recommended)",
			limit, reservedDescriptors, recommendedDescriptors)
	}
	d.Newcomers = max(1, min(maxPeerHandshakes, available/16))
	d.maxMetrics = max(minMetricsConns, min(maxMetricsConns, available/32))
	d.MaxClients = max(1, available-2*d.Newcomers-(d.maxMetrics-minMetricsConns))
	return d, nil
}

// ShareDescriptors shares out those of this process.
func ShareDescriptors(log *zap.Logger) (*Descriptors, error) {
	d, err := divideDescriptors(DescriptorLimit())
	if err != nil {
		return nil, err
	}
	if d.MaxClients < lowClientLimit {
		log.Warn("file descriptor limit is low; raise it (ulimit -n, or LimitNOFILE in systemd)", zap.Int("limit", d.limit),
			zap.Int("recommended-limit", recommendedDescriptors), zap.Int("client-connections", d.MaxClients))
	}
	d.log, d.logLimiter = log, logging.NewRarely(shortageLogInterval)
	d.Clients, d.Metrics = d.newConnLimit("clients", d.MaxClients), d.newConnLimit("metrics", d.maxMetrics)
	return &d, nil
}

// newConnLimit bounds the connections of some listeners together, and logs it when it refuses some.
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
