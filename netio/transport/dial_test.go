package transport

import (
	"context"
	cryptotls "crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/detcd/detcd/node/wire/links"
)

func TestFailure_TellsACutFromNoWay(t *testing.T) {
	op := func(what string, err error) error {
		return &net.OpError{Op: what, Net: "tcp", Err: os.NewSyscallError(what, err)}
	}
	stood := func(err error) error { return &postConnectError{fmt.Errorf("peer handshake: %w", err)} }
	for _, c := range []struct {
		err  error
		want links.Failure
	}{
		{op("dial", syscall.ECONNREFUSED), links.ConnRefused},
		{op("dial", errWSAConnRefused), links.ConnRefused},
		{op("dial", syscall.EHOSTUNREACH), links.Unreachable},
		{op("dial", context.DeadlineExceeded), links.Unreachable}, // no answer to the connect
		{errNoTLS, links.Unreachable},
		{stood(io.EOF), links.Cut},
		{stood(op("read", syscall.ECONNRESET)), links.Cut},
		{stood(op("read", syscall.Errno(10054))), links.Cut}, // the same on Windows
		{stood(op("write", syscall.EPIPE)), links.Cut},
		{stood(context.DeadlineExceeded), links.Cut}, // silence during the TLS handshake
		{stood(op("remote error", errors.New("tls: bad certificate"))), links.Unreachable},
		{stood(&cryptotls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}), links.Unreachable},
		{stood(cryptotls.RecordHeaderError{Msg: "first record does not look like a TLS handshake"}), links.Unreachable},
		{&links.Refusal{Text: "somebody else", Why: links.OtherMember}, links.OtherMember},
	} {
		if got := classifyDialError(c.err); got != c.want {
			t.Errorf("%v: %d, want %d", c.err, got, c.want)
		}
	}
}
