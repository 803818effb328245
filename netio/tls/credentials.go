// Package tls secures connections: those of clients, and those between members. It says which certificate this side shows, and whose certificates it
// accepts. Whoever listens or dials gets that from here, so the same rules hold everywhere.
//
// All files are read again at each handshake: certificates, keys, authorities and lists of revoked
// certificates can be exchanged while the member runs. What can't be used, such as a file that is
// half written, is logged once. What was read before then goes on to count. The files are not
// watched, as each system does that in another way, and none sees how Kubernetes exchanges links.
//
// Connections that are open stay open. What to log of a connection's own failures, and how long a handshake may take, is the caller's business, but for
// the words (see Rejections).
//
// A client may go on with an earlier session, on any port that has the same credentials. After an
// exchange of certificates or authorities each one makes a whole handshake first. Lists of the
// revoked, and all other rules, are looked at each time.
//
// Concurrency: all methods may be called by any goroutine, but for SelfSign, which comes before the first handshake.
package tls

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/node/port"
)

// expiredLogInterval is the first pause between two warnings about this side's own certificate.
const expiredLogInterval = 10 * time.Second

// Conn is crypto/tls's connection. With it, whoever uses this package needs not to import both.
type Conn = tls.Conn

// Config is how one kind of connection is secured: with clients, or between members.
type Config struct {
	// CertFile and KeyFile are this side's certificate.
	CertFile, KeyFile string
	// DialCertFile and DialKeyFile, unless empty, take their place when this member dials.
	DialCertFile, DialKeyFile string
	// TrustedCAFile holds the authorities that the other side's certificate must come from; empty: those that the system trusts.
	// ClientCertAuth demands a certificate of whoever dials. A TrustedCAFile does so, too, as with etcd.
	TrustedCAFile  string
	ClientCertAuth bool
	// CRLFile lists revoked certificates. If AllowedCNs or AllowedHostnames are not empty, the other side's certificate must have one of these
	// names.
	CRLFile                      string
	AllowedCNs, AllowedHostnames []string
	// ServerName, unless empty, is the name that a certificate must have where this member dials, in place of the host in the URL.
	ServerName string
	// CheckAddress demands that the certificate of whoever dials is for the address that he dials from, if it is for any address or host.
	CheckAddress bool
	// Auto makes a self-signed certificate at the first start, valid for AutoYears, unless there is a CertFile. Nobody vouches for such certificates, so
	// they are not checked when this member dials.
	Auto      bool
	AutoYears uint
	// CipherSuites are ids for TLS 1.2 (empty: Go's choice); MinVersion and MaxVersion as in
	// crypto/tls, 0: TLS 1.2 and Go's choice.
	CipherSuites           []uint16
	MinVersion, MaxVersion uint16
}

// CanListen says whether there is a certificate to serve with, or will be.
func (c *Config) CanListen() bool { return c.CertFile != "" && c.KeyFile != "" || c.Auto }

// validate finds what is missing, or does not fit together.
func (c *Config) validate() error {
	if (c.CertFile == "") != (c.KeyFile == "") {
		return fmt.Errorf("KeyFile and CertFile must both be present[key: %v, cert: %v]", c.KeyFile, c.CertFile)
	}
	if (c.DialCertFile == "") != (c.DialKeyFile == "") {
		return fmt.Errorf("ClientKeyFile and ClientCertFile must both be present or both absent: key: %v, cert: %v]", c.DialKeyFile, c.DialCertFile)
	}
	if len(c.AllowedCNs) > 0 && len(c.AllowedHostnames) > 0 {
		return fmt.Errorf("AllowedCNs and AllowedHostnames are mutually exclusive (cns=%q, hostnames=%q)", c.AllowedCNs, c.AllowedHostnames)
	}
	return nil
}

// Credentials are a configuration with what its files hold now.
type Credentials struct {
	config Config
	log    port.Logger
	// serverCert is shown when this side listens, and dial when it dials; nil: there is none. selfSigned says that SelfSign has made own.
	serverCert, clientCert *reloader[certificate]
	selfSigned             bool
	// trusted is nil for the authorities that the system trusts, revoked if there is no list.
	trusted *reloader[caPools]
	revoked *reloader[revocations]
	// tickets has the keys for what clients keep of their sessions. crypto/tls makes them, and
	// renews them each day.
	tickets tls.Config
	// expiredLogLimiter thins out the lines about this side's own certificate.
	expiredLogLimiter *logging.Rarely
}

// Open reads all files that c names. An error says what is wrong with them.
func Open(c Config, log port.Logger) (*Credentials, error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	s := &Credentials{config: c, log: log, expiredLogLimiter: logging.NewRarely(expiredLogInterval)}
	var err error
	if c.CertFile != "" {
		if s.serverCert, err = newReloader(log, parseCertificate, c.CertFile, c.KeyFile); err != nil {
			return nil, err
		}
		s.clientCert = s.serverCert
		s.currentCert(s.serverCert)
	}
	if c.DialCertFile != "" {
		if s.clientCert, err = newReloader(log, parseCertificate, c.DialCertFile, c.DialKeyFile); err != nil {
			return nil, err
		}
	}
	if c.TrustedCAFile != "" {
		if s.trusted, err = newReloader(log, parseCAPools, c.TrustedCAFile); err != nil {
			return nil, err
		}
	}
	if c.CRLFile != "" && c.CanListen() { // etcd, too, does not look for the file before
		if s.revoked, err = newReloader(log, parseRevocations, c.CRLFile); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// Server returns the TLS connection on conn, which somebody has dialled. The handshake is the caller's to begin. protocols are the application's that are
// offered, the most welcome one first.
func (s *Credentials) Server(conn net.Conn, protocols ...string) *Conn {
	return tls.Server(conn, s.serverConfig(protocols))
}

// Listener returns l with TLS. Its connections make their handshakes when they are first used.
func (s *Credentials) Listener(l net.Listener) net.Listener {
	return tls.NewListener(l, s.serverConfig(nil))
}

type helloKey struct{}

// OnHello returns a context for a server's handshake. heard is called once the client has begun it.
func OnHello(ctx context.Context, onHello func()) context.Context {
	return context.WithValue(ctx, helloKey{}, onHello)
}

// serverConfig is the configuration for those who dial. It asks the files anew at each handshake.
func (s *Credentials) serverConfig(protocols []string) *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if onHello, ok := hello.Context().Value(helloKey{}).(func()); ok {
			onHello()
		}
		if s.serverCert == nil {
			return nil, fmt.Errorf("there is no certificate yet")
		}
		cert, generation := s.currentCert(s.serverCert)
		generations := []uint64{generation}
		c := s.baseConfig()
		c.NextProtos = protocols
		c.Certificates = []tls.Certificate{*cert}
		if s.trusted != nil || s.config.ClientCertAuth {
			c.ClientAuth = tls.RequireAndVerifyClientCert
		}
		if s.trusted != nil {
			trusted, generation := s.trusted.load()
			c.ClientCAs = trusted.clients
			generations = append(generations, generation)
		}
		s.enableResumption(c, generations)
		c.VerifyConnection = func(state tls.ConnectionState) error {
			err := s.verify(state)
			if err == nil && s.config.CheckAddress {
				err = verifyAddress(hello.Context(), state, hello.Conn.RemoteAddr())
			}
			return err
		}
		return c, nil
	}}
}

// enableResumption lets clients go on with sessions that began with the same editions of the files. The keys
// for that must outlive c, which is made for one connection alone.
func (s *Credentials) enableResumption(c *tls.Config, generations []uint64) {
	tag := fmt.Appendf(nil, "detcd editions %d", generations)
	c.WrapSession = func(state tls.ConnectionState, session *tls.SessionState) ([]byte, error) {
		session.Extra = append(session.Extra, tag)
		return s.tickets.EncryptTicket(state, session)
	}
	c.UnwrapSession = func(ticket []byte, state tls.ConnectionState) (*tls.SessionState, error) {
		session, err := s.tickets.DecryptTicket(ticket, state)
		if session == nil || !slices.ContainsFunc(session.Extra, func(e []byte) bool { return bytes.Equal(e, tag) }) {
			return nil, err
		}
		return session, err
	}
}

// Client makes the TLS connection on conn, which leads to that host. If it fails, conn is still open.
// protocols are the application's that are offered.
func (s *Credentials) Client(ctx context.Context, conn net.Conn, host string, protocols ...string) (
	*Conn, error) {
	c := s.baseConfig()
	c.NextProtos = protocols
	c.ServerName = cmp.Or(s.config.ServerName, host)
	if s.clientCert != nil {
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			cert, _ := s.currentCert(s.clientCert)
			return cert, nil
		}
	}
	if s.trusted != nil {
		c.RootCAs = s.trusted.get().servers
	}
	// Also before SelfSign: a pod asks its peers before it writes to its data directory.
	c.InsecureSkipVerify = s.config.Auto && s.config.CertFile == "" && s.trusted == nil
	c.VerifyConnection = s.verify
	secure := tls.Client(conn, c)
	if err := secure.HandshakeContext(ctx); err != nil {
		return nil, stableError(err)
	}
	return secure, nil
}

// currentCert returns a certificate of this side's own and its edition, and warns when it has expired:
// the other side refuses it then, and may say so to nobody who reads it.
func (s *Credentials) currentCert(source *reloader[certificate]) (*tls.Certificate, uint64) {
	c, generation := source.load()
	if time.Now().After(c.Leaf.NotAfter) {
		if _, ok := s.expiredLogLimiter.Allow(""); ok {
			s.log.Log(port.Warn, "this member's certificate has expired; replace the files, no restart "+
				"is needed (see docs/security.md#rotate-certificates)", append([]any{"files", source.files}, c.logFields()...)...)
		}
	}
	return c.Certificate, generation
}

// baseConfig is what listening and dialling have in common.
func (s *Credentials) baseConfig() *tls.Config {
	minVersion := s.config.MinVersion
	if minVersion == 0 {
		minVersion = tls.VersionTLS12
	}
	c := &tls.Config{MinVersion: minVersion, MaxVersion: s.config.MaxVersion}
	if len(s.config.CipherSuites) > 0 {
		c.CipherSuites = s.config.CipherSuites // to crypto/tls, an empty list that is not nil means none, and then nobody can use TLS 1.2
	}
	return c
}
