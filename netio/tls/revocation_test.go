package tls

import (
	"encoding/pem"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/detcd/detcd/netio/tls/tlstest"
)

func TestRevocations_SurviveAWrongFile(t *testing.T) {
	ca := tlstest.NewAuthority(t, "ca")
	app := ca.Issue("app", nil)
	config := of(ca.Issue("member", nil), ca)
	config.CRLFile = filepath.Join(t.TempDir(), "crl")
	crl := func(revoked ...tlstest.Pair) string {
		ca.Revoke(config.CRLFile, revoked...)
		der, err := os.ReadFile(config.CRLFile)
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
	}
	caText := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Cert.Raw}))
	empty, full := crl(), crl(app)
	der := func(text string) string {
		block, _ := pem.Decode([]byte(text))
		return string(block.Bytes)
	}
	server, _ := open(t, config)
	for text, valid := range map[string]bool{
		caText: false, empty + full[:len(full)/2]: false, caText + empty + full: true,
		der(empty) + der(full): true, der(full) + "\n": true, empty + der(full): false,
		der(full) + empty: false, empty + "# second CA" + full: false,
	} {
		if err := os.WriteFile(config.CRLFile, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if served, _ := meet(t, server, with(showing(app, ca))); served == nil {
			t.Errorf("a revoked client is served after a reload of\n%s", text)
		}
		if _, err := Open(config, &logbook{}); (err == nil) != valid {
			t.Errorf("start: %v, with\n%s", err, text)
		}
	}
}

// connect returns both ends of an open connection.
func connect(t *testing.T, server, client *Credentials) (accepted, dialled net.Conn) {
	t.Helper()
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	conn, err := net.Dial("tcp", socket.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err = server.Listener(socket).Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(); accepted.Close() })
	served := make(chan error, 1)
	go func() { served <- accepted.(*Conn).Handshake() }()
	dialled, err = client.Client(t.Context(), conn, "127.0.0.1")
	if err != nil || <-served != nil {
		t.Fatal("the handshake failed: ", err)
	}
	return accepted, dialled
}

func TestCloseRevoked_BothDirections(t *testing.T) {
	ca := tlstest.NewAuthority(t, "ca")
	config := of(ca.Issue("member", nil), ca)
	config.CRLFile = filepath.Join(t.TempDir(), "crl")
	ca.Revoke(config.CRLFile)
	member, _ := open(t, config)
	revoked := ca.Issue("revoked", nil)
	staysOpen := map[[2]net.Conn]bool{}
	for _, pair := range []tlstest.Pair{revoked, ca.Issue("valid", nil)} {
		other, _ := open(t, of(pair, ca))
		near, far := connect(t, member, other)
		staysOpen[[2]net.Conn{near, far}] = pair != revoked
		far, near = connect(t, other, member)
		staysOpen[[2]net.Conn{near, far}] = pair != revoked
	}
	ca.Revoke(config.CRLFile, revoked)
	runtime.GC() // open connections stay known
	member.CloseRevoked()
	for ends, want := range staysOpen {
		_, _ = ends[0].Write([]byte{1}) // the read shows the result
		if _, err := io.ReadFull(ends[1], make([]byte, 1)); (err == nil) != want {
			t.Errorf("read: %v; want the connection open: %v", err, want)
		}
	}
}

func TestCloseRevoked_ForgetsUnusedConnections(t *testing.T) {
	var c connections
	c.add(new(Conn), nil)
	runtime.GC()
	if c.takeRevoked(nil); len(c.chains) > 0 {
		t.Error("a collected connection is still listed")
	}
}
