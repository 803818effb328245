// Package dnstest is a DNS server for tests, on the loopback interface.
package dnstest

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/miekg/dns"
)

// Serve answers this process's look-ups from records, in the notation of zone files, until the test ends. What is not there does not exist. Tests that
// use it can't run in parallel: the process has one resolver. What is returned puts other records in their place.
func Serve(t testing.TB, records ...string) (setRecords func(records ...string)) {
	t.Helper()
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	setRecords = At(t, socket, records...)
	previous := net.DefaultResolver
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		d := net.Dialer{Resolver: previous} // else it would look at the default one, which the end of the test puts back while a question may still be asked
		return d.DialContext(ctx, "udp", socket.LocalAddr().String())
	}}
	t.Cleanup(func() { net.DefaultResolver = previous })
	return setRecords
}

// At answers from records what is asked at a socket, until the test ends, and closes it. It is for look-ups of other processes.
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
