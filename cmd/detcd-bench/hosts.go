package main

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"sync/atomic"
	"time"
)

// clientHost is the index of the load generator's host. Hosts 0 to 2 are those of the members.
const clientHost = 3

// tunDevice creates the network interfaces of the hosts.
const tunDevice = "/dev/net/tun"

// hosts gives each of three members a network namespace, a file system and a log pipe, so that a
// fault can affect one of them alone. They last until the process exits, which must run in network
// and mount namespaces of its own.
//
// The process relays IP packets between the hosts. Faults thus act on real TCP connections, and the
// kernel needs no netem.
type hosts struct {
	tuns       [clientHost + 1]*os.File
	namespaces [clientHost]string // paths for nsenter
	dataDirs   [clientHost]string
	logPipes   [clientHost]*os.File
	// links are indexed by sender and receiver. A healthy one is nil.
	links [clientHost + 1][clientHost + 1]atomic.Pointer[impairment]
}

// impairment describes one direction of a faulty link.
type impairment struct {
	loss     float64
	delay    time.Duration
	rate     int // bytes per second; 0: unlimited
	maxBytes int // larger packets are dropped; 0: none is
}

// linkBuffer bounds the queue of a rate-limited link. Further packets are dropped.
const linkBuffer = 100 * time.Millisecond

// hostAddress returns an address of TEST-NET-1, which exists only within the namespaces.
func hostAddress(host int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(host + 1)}) }

// The relay's cost is per packet, so maxMTU makes bulk transfers cheap.
const (
	ethernetMTU = 1500
	maxMTU      = 65535
)

func newHosts(mtu int) (*hosts, error) {
	if err := checkIsolated(); err != nil {
		return nil, err
	}
	h := &hosts{}
	var err error
	h.tuns[clientHost], err = openTun(hostAddress(clientHost), mtu)
	if err != nil {
		return nil, err
	}
	for i := range h.namespaces {
		h.tuns[i], h.namespaces[i], err = newNamespace(hostAddress(i), mtu)
		if err != nil {
			return nil, err
		}
	}
	for i := range h.tuns {
		go h.relay(i)
	}
	return h, nil
}

// install prepares a member's host, and returns the command line that runs argv there. Both sh and
// nsenter exec, so the server stays the process that was started.
func (h *hosts) install(member int, argv []string, dataDir, log string) ([]string, error) {
	if err := mountDisk(dataDir); err != nil {
		return nil, err
	}
	pipe, err := openFIFO(log + ".pipe")
	if err != nil {
		return nil, err
	}
	file, err := openLog(log)
	if err != nil {
		return nil, err
	}
	go io.Copy(file, pipe)
	h.dataDirs[member] = dataDir
	h.logPipes[member] = pipe
	return append([]string{
		"sh", "-c", `exec "$@" 2>"$0"`, pipe.Name(), "nsenter", "--net=" + h.namespaces[member],
	}, argv...), nil
}

// blockLog stops reading a member's log pipe and fills it, so that the next log line blocks.
func (h *hosts) blockLog(member int) error {
	pipe := h.logPipes[member]
	if err := pipe.SetReadDeadline(time.Now()); err != nil {
		return err
	}
	go pipe.Write(bytes.Repeat([]byte("\n"), 2<<20))
	return nil
}

// impair sets both directions of the links between a member and some peers. Nil heals them.
func (h *hosts) impair(link *impairment, member int, peers ...int) {
	for _, peer := range peers {
		h.links[member][peer].Store(link)
		h.links[peer][member].Store(link)
	}
}

// packet is an IP packet in transit on an impaired link.
type packet struct {
	data []byte
	due  time.Time
}

// relay forwards the packets that one host sends. A failed write is a lost packet.
func (h *hosts) relay(from int) {
	var queues [len(h.tuns)]chan packet
	var busyUntil [len(h.tuns)]time.Time
	for to := range queues {
		queues[to] = make(chan packet, 1<<14)
		go func() {
			for p := range queues[to] {
				time.Sleep(time.Until(p.due))
				_, _ = h.tuns[to].Write(p.data)
			}
		}()
	}
	buffer := make([]byte, maxMTU)
	for {
		n, err := h.tuns[from].Read(buffer)
		if err != nil {
			panic("bench: the packet relay failed: " + err.Error())
		}
		data := buffer[:n]
		to, ok := destination(data)
		if !ok {
			continue
		}
		link := h.links[from][to].Load()
		if link == nil {
			_, _ = h.tuns[to].Write(data)
			continue
		}
		wait := max(0, time.Until(busyUntil[to]))
		tooLarge := link.maxBytes > 0 && n > link.maxBytes
		if rand.Float64() < link.loss || tooLarge || wait > linkBuffer {
			continue
		}
		if link.rate > 0 {
			wait += time.Duration(n) * time.Second / time.Duration(link.rate)
		}
		busyUntil[to] = time.Now().Add(wait)
		queues[to] <- packet{bytes.Clone(data), busyUntil[to].Add(link.delay)}
	}
}

// destination returns the host that an IPv4 packet is addressed to.
func destination(data []byte) (host int, ok bool) {
	const headerBytes = 20 // the destination address comes last
	if len(data) < headerBytes || data[0]>>4 != 4 {
		return 0, false
	}
	host = int(data[headerBytes-1]) - 1
	return host, host >= 0 && host <= clientHost
}
