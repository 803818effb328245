package web

import (
	"context"
	"encoding/json"
	"expvar"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/pprof"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/node/api/call"
)

// headerTimeout limits the time to read an HTTP request header.
const headerTimeout = 30 * time.Second

// newHTTPServer returns a server for a Splitter's HTTP/1 connections.
func newHTTPServer(h http.Handler) *http.Server {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	return &http.Server{
		Handler: withTLS(h), Protocols: protocols, ReadHeaderTimeout: headerTimeout, ErrorLog: log.New(io.Discard, "", 0),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			ctx = WithConn(ctx, c)
			remote := &peer.Peer{Addr: c.RemoteAddr()} // as on HTTP/2
			if tlsConn := listen.TLS(c); tlsConn != nil {
				state := tlsConn.ConnectionState()
				remote.AuthInfo = credentials.TLSInfo{State: state}
				ctx = context.WithValue(ctx, tlsKey{}, func(r *http.Request) { r.TLS = &state })
			}
			return peer.NewContext(ctx, remote)
		},
	}
}

// tlsKey is the context key of a function that sets Request.TLS.
type tlsKey struct{}

// connKey is the context key of a request's connection.
type connKey struct{}

// WithConn adds a connection to the context of its requests.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// withTLS sets Request.TLS. net/http cannot, as a Splitter may have wrapped the TLS connection.
func withTLS(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if setTLS, ok := r.Context().Value(tlsKey{}).(func(*http.Request)); ok {
			setTLS(r)
		}
		next.ServeHTTP(w, r)
	})
}

// withRecovery logs a panic in a handler, and aborts only that request. Handlers change no
// replicated state; the driver catches a panic within a turn, and stops the member.
func (s *Server) withRecovery(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			switch p := recover(); p {
			case nil:
			case http.ErrAbortHandler: // a deliberate abort of the response
				panic(p)
			default:
				s.log.Error("a bug has ended a call: recovered from a panic in the request "+
					"handler; please report this message",
					zap.String("panic", fmt.Sprint(p)), zap.StackSkip("stack", 1))
				panic(http.ErrAbortHandler)
			}
		}()
		h.ServeHTTP(w, r)
	})
}

// newMainHandler returns the handler of the client port.
func (s *Server) newMainHandler() (http.Handler, error) {
	mux := http.NewServeMux()
	if s.config.Gateway {
		gateway, err := s.newGateway()
		if err != nil {
			return nil, err
		}
		mux.Handle("/v3/", s.rejectCertUsers(gateway))
	}
	s.handleUI(mux)
	mux.HandleFunc("/version", s.serveVersion)
	mux.HandleFunc("/debug/vars", s.serveVars)
	if s.config.Profiles {
		mux.HandleFunc("/debug/pprof/", pprof.Index)
		mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
		mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	}
	s.handleMetrics(mux)
	return s.withRecovery(s.withAccessControl(mux)), nil
}

// rejectCertUsers refuses gateway clients whose certificate names a user, while authentication is
// enabled. The gateway has its own connection to the services, which would treat such a client as
// anonymous. The error text is etcd's.
func (s *Server) rejectCertUsers(gateway http.Handler) http.Handler {
	if !s.config.ClientTLS.ClientCertAuth {
		return gateway
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 && r.TLS.VerifiedChains[0][0].Subject.CommonName != "" {
			view := s.member.AcquireView()
			authEnabled, _ := view.Auth()
			view.Release()
			if authEnabled {
				s.logDenial(r, "the JSON gateway does not accept certificate users")
				http.Error(w, "CommonName of client sending a request against gateway will be ignored and not used as expected", http.StatusBadRequest)
				return
			}
		}
		gateway.ServeHTTP(w, r)
	})
}

// newMetricsMux returns the handler of --listen-metrics-urls.
func (s *Server) newMetricsMux() http.Handler {
	mux := http.NewServeMux()
	s.handleMetrics(mux)
	return s.withRecovery(s.withCORS(s.withStartupStatus(mux)))
}

func (s *Server) handleMetrics(mux *http.ServeMux) {
	mux.Handle("/metrics", s.newPrometheusHandler())
	s.handleHealth(mux)
}

// allowMethods reports whether the request's method is allowed. If not, it responds with 405, and
// names the first allowed method.
func allowMethods(w http.ResponseWriter, r *http.Request, allowed ...string) bool {
	if slices.Contains(allowed, r.Method) {
		return true
	}
	w.Header().Set("Allow", allowed[0])
	http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
	return false
}

// versions is the body of /version. Clients split the values at the dots and parse them.
type versions struct {
	Server  string `json:"etcdserver"`
	Cluster string `json:"etcdcluster"`
	Storage string `json:"storage"`
}

func (s *Server) serveVersion(w http.ResponseWriter, r *http.Request) {
	if !allowMethods(w, r, http.MethodGet) {
		return
	}
	view := s.member.AcquireView()
	cluster := view.ClusterVersion()
	view.Release()
	if cluster == "" {
		cluster = "not_decided"
	}
	w.Header().Set("Content-Type", "application/json")
	body, _ := json.Marshal(versions{call.Version, cluster, call.StorageVersion}) // strings: it can't fail
	_, _ = w.Write(body)
}

func (s *Server) serveVars(w http.ResponseWriter, r *http.Request) {
	if !allowMethods(w, r, http.MethodGet) {
		return
	}
	vars := map[string]string{}
	expvar.Do(func(v expvar.KeyValue) { vars[v.Key] = v.Value.String() })
	delete(vars, "cmdline") // it may hold a password
	if s.config.Vars != nil {
		// The runtime's variables matter most while the event loop hangs.
		ctx, cancel := context.WithTimeout(r.Context(), s.config.HealthTimeout)
		defer cancel()
		maps.Copy(vars, s.config.Vars(ctx))
	}
	var lines []string // in expvar's layout, which scripts match by line
	for _, name := range slices.Sorted(maps.Keys(vars)) {
		lines = append(lines, fmt.Sprintf("%q: %s", name, vars[name]))
	}
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	fmt.Fprintf(w, "{\n%s\n}\n", strings.Join(lines, ",\n"))
}
