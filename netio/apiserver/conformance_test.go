//go:build !race

package apiserver

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strconv"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/api/http2"
)

// download fetches what a module of tests needs, or skips the test.
func download(t *testing.T, ctx context.Context, folder string) {
	t.Helper()
	suite.DependOnSources(t)
	if out, err := exec.CommandContext(ctx, "go", "mod", "download", "-C", folder).CombinedOutput(); err != nil {
		t.Skipf("the modules of %s can't be downloaded: %v\n%s", folder, err, out)
	}
}

// Its 145 cases, and one that it calls strict.
func TestH2spec_AllCasesPass(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	const folder = "h2spectest"
	download(t, ctx, folder)
	for _, w := range ways[:2] {
		t.Run(w.name, func(t *testing.T) {
			l, _ := w.open(t)
			defer l.Close()
			server := newServer(t, connConfig{HTTP2: http2.Config{MaxStreams: 1000}}) // or a case is skipped
			server.plain = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				io.Copy(io.Discard, r.Body)
				io.WriteString(w, "hello, world")
			})
			go server.Serve(l)
			args := []string{"run", "-C", folder, ".", strconv.Itoa(l.Addr().(*net.TCPAddr).Port)}
			if w.name == "tls" {
				args = append(args[:4], "-tls", args[4])
			}
			out, err := exec.CommandContext(ctx, "go", args...).CombinedOutput()
			if err != nil || !bytes.Contains(out, []byte("146 passed, 0 skipped, 0 failed")) {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

// The cases of the gRPC project, which are in a module of their own.
func TestInterop_AllCasesPass(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	download(t, ctx, "interoptest")
	if out, err := exec.CommandContext(ctx, "go", "test", "-C", "interoptest", "-vet=off", ".").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
