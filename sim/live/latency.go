package live

import "time"

// minLatency is the one-way delay between a host and a member, unless the network is slow.
const minLatency = 500 * time.Microsecond

// maxLatencies bound that delay in a slow network. The seed gives each host one of them: a race
// between two calls needs a slow client, and often a fast one to overtake it.
var maxLatencies = []time.Duration{
	2 * time.Millisecond, 50 * time.Millisecond, 400 * time.Millisecond, time.Second,
}

// slowNetwork makes the latency of all hosts vary, until restore is called.
func (c *Cluster) slowNetwork() (restore func()) {
	c.do(func() {
		c.latencyFaults++
		for _, h := range c.hosts {
			h.emitLatency()
		}
	})
	return func() { c.do(func() { c.latencyFaults-- }) }
}

func (h *Host) emitLatency() {
	h.cluster.emit(FaultEvent, "delay the packets of %s by up to %v", h.name, h.maxLatency)
}

// latency returns the delay of the host's next packet, in either direction.
func (h *Host) latency() time.Duration {
	if h.cluster.latencyFaults == 0 {
		return minLatency
	}
	return h.latencyRand.Duration(minLatency, h.maxLatency)
}
