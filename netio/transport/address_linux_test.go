package transport

import (
	"net"
	"testing"

	"github.com/detcd/detcd/netio/listen"
)

// On Linux the loopback interface has all of 127.0.0.0/8.
func TestDialFrom_ComesFromThatAddress(t *testing.T) {
	listeners, err := Listen([]string{"http://127.0.0.1:0"}, nil, listen.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer listeners[0].Close()
	for from, want := range map[string]string{"127.0.0.9": "127.0.0.9", "": "127.0.0.1"} {
		conn, err := dialFrom(t.Context(), net.ParseIP(from), "http://"+listeners[0].Addr().String(), nil)
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := listeners[0].Accept()
		if err != nil {
			t.Fatal(err)
		}
		if host, _, _ := net.SplitHostPort(accepted.RemoteAddr().String()); host != want {
			t.Errorf("from %q: it comes from %s", from, host)
		}
		conn.Close()
		accepted.Close()
	}
}
