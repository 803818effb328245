package bucket

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/detcd/detcd/netio/bucket/buckettest"
)

// mock is the address of the running test's server, the only one that can be dialed.
var mock atomic.Pointer[string]

func TestMain(m *testing.M) {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "AWS_") || strings.HasSuffix(strings.ToUpper(name), "_PROXY") {
			os.Unsetenv(name)
		}
	}
	interfaceAddrs = func() ([]net.Addr, error) { return nil, nil }
	dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		own := mock.Load()
		if own == nil || address != *own && !strings.HasSuffix(address, ".test:80") {
			return nil, fmt.Errorf("not dialing %s", address)
		}
		return new(net.Dialer).DialContext(ctx, network, *own)
	}
	os.Exit(m.Run())
}

// use sets the environment of a buckettest server, and allows dialing it. Names that end in .test
// lead there, too.
func use(t *testing.T, env []string) {
	buckettest.Setenv(t, env...)
	mock.Store(new(strings.TrimPrefix(os.Getenv("AWS_ENDPOINT_URL"), "http://")))
	t.Cleanup(func() { mock.Store(nil) })
}

// roundTrip stores an object and reads it back.
func roundTrip(t *testing.T, b *Bucket) {
	t.Helper()
	put(t, b, "h/a b+c", []byte("content"))
	got, err := get(b, "h/a b+c")
	if string(got) != "content" || err != nil {
		t.Fatalf("read %q, %v", got, err)
	}
}
