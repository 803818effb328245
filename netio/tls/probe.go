package tls

import (
	"crypto/tls"
	"errors"
	"net"
)

// SpeaksTLS reports whether the server behind c speaks TLS: it presents a certificate, valid or
// not. It is for diagnosing a failed connection; c must not be used afterwards.
func SpeaksTLS(c net.Conn) bool {
	err := tls.Client(c, &tls.Config{ServerName: "localhost"}).Handshake()
	return err == nil || errors.As(err, new(*tls.CertificateVerificationError))
}
