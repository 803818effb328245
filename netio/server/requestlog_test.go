package server

import (
	"context"
	cryptotls "crypto/tls"
	"fmt"
	"regexp"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

func TestRequestLog_NamesTheCertificatesUser(t *testing.T) {
	core, logged := observer.New(zap.InfoLevel)
	a := tlstest.NewAuthority(t, "a")
	own := a.Issue("server", nil)
	c := loopback(t)
	c.Logger = zap.New(core)
	c.RequestLog = "writes"
	c.ListenClientURLs[0].Scheme = "https"
	c.ClientTLS = tls.Config{
		CertFile: own.CertFile, KeyFile: own.KeyFile, TrustedCAFile: a.File, ClientCertAuth: true,
	}
	s := start(t, c)
	shown := []cryptotls.Certificate{a.Issue("app", nil).TLS()}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{"https://" + s.ClientAddr().String()},
		TLS:       &cryptotls.Config{RootCAs: a.Pool(), Certificates: shown},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Put(bounded(t), "k", "v"); err != nil {
		t.Fatal(err)
	}
	_ = s.Close(context.Background()) // flushes the line
	text := ""
	for _, e := range logged.FilterMessage("request").All() {
		text += fmt.Sprintf("%s", e.ContextMap()["call"])
	}
	const want = `"user":"app".*"OK","revision":2,"request-bytes":6,"response-bytes":[1-9]`
	if !regexp.MustCompile(want).MatchString(text) {
		t.Errorf("the request log has %q", text)
	}
}
