package apiserver

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/inspectpb"
)

// StandIn serves the client and metrics URLs while there is no member to ask. It passes liveness
// probes, and tells all other diagnostic requests what the process waits for. Other clients wait,
// as with HoldClients. Serve and Close have one caller.
type StandIn struct {
	reason    func() string
	http      http.Server
	splitters []*listen.Splitter
	serving   sync.WaitGroup
}

// NewStandIn returns a StandIn without listeners. reason is as for inspectpb.ErrAwaiting.
func NewStandIn(reason func() string) *StandIn {
	s := &StandIn{reason: reason}
	s.http = http.Server{Handler: s, Protocols: &http.Protocols{}, ReadTimeout: time.Minute,
		WriteTimeout: time.Minute, ErrorLog: log.New(io.Discard, "", 0)}
	s.http.Protocols.SetHTTP1(true)
	s.http.Protocols.SetHTTP2(true)
	s.http.Protocols.SetUnencryptedHTTP2(true)
	return s
}

// Serve is like Server.Serve.
func (s *StandIn) Serve(l net.Listener, credentials *tls.Credentials, plain bool, traffic Traffic) {
	splitter := listen.NewSplitter(l, credentials, plain, nil)
	if traffic != Metrics {
		splitter.Hold(context.Background(), isDiagnostic)
	}
	s.splitters = append(s.splitters, splitter)
	// These end only with Close, or with a failure that the member's own start then reports.
	s.serving.Go(func() { _ = splitter.Serve() })
	s.serving.Go(func() { _ = s.http.Serve(splitter.HTTP1) })
	s.serving.Go(func() { _ = s.http.Serve(splitter.HTTP2) })
}

// ServeHTTP implements http.Handler.
func (s *StandIn) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	refusal := status.Convert(inspectpb.ErrAwaiting(s.reason()))
	switch {
	case strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc"):
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Grpc-Status", strconv.Itoa(int(refusal.Code())))
		w.Header().Set("Grpc-Message", url.PathEscape(refusal.Message()))
	case strings.HasPrefix(r.URL.Path+"/", "/livez/"):
		fmt.Fprintln(w, "ok")
	default:
		http.Error(w, refusal.Message(), http.StatusServiceUnavailable)
	}
}

// Close closes the listeners and all connections.
func (s *StandIn) Close() {
	for _, splitter := range s.splitters {
		_ = splitter.Close() // nothing was served
	}
	_ = s.http.Close()
	s.serving.Wait()
}
