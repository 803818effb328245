// Package dnstest is a DNS server for tests, on the loopback interface.
package dnstest

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/miekg/dns"
)

// Serve resolves this process's lookups from records, in zone file notation, until the test ends.
// Other names do not exist. It replaces the process's resolver, so its tests cannot run in
// parallel. setRecords replaces the records.
func Serve(t testing.TB, records ...string) (setRecords func(records ...string)) {
	t.Helper()
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	setRecords = At(t, socket, records...)
	previous := net.DefaultResolver
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		d := net.Dialer{Resolver: previous} // reading DefaultResolver would race with the cleanup
		return d.DialContext(ctx, "udp", socket.LocalAddr().String())
	}}
	t.Cleanup(func() { net.DefaultResolver = previous })
	return setRecords
}

// At serves records on socket, for other processes. It closes the socket when the test ends.
func At(t testing.TB, socket net.PacketConn, records ...string) (setRecords func(records ...string)) {
	var zone atomic.Pointer[[]dns.RR]
	setRecords = func(records ...string) {
		var all []dns.RR
		for _, text := range records {
			r, err := dns.NewRR(text)
			if err != nil {
				t.Error(err)
				continue
			}
			all = append(all, r)
		}
		zone.Store(&all)
	}
	setRecords(records...)
	server := &dns.Server{PacketConn: socket, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		_ = w.WriteMsg(resolve(*zone.Load(), query))
	})}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.ActivateAndServe()
	}()
	t.Cleanup(func() {
		_ = socket.Close()
		<-done
	})
	return setRecords
}

func resolve(zone []dns.RR, query *dns.Msg) *dns.Msg {
	reply := new(dns.Msg).SetReply(query)
	question, known := query.Question[0], false
	for _, r := range zone {
		if r.Header().Name != dns.CanonicalName(question.Name) {
			continue
		}
		known = true
		if r.Header().Rrtype == question.Qtype {
			reply.Answer = append(reply.Answer, r)
		}
	}
	if !known {
		reply.Rcode = dns.RcodeNameError
	}
	return reply
}
