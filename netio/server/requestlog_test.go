package server

import (
	"context"
	cryptotls "crypto/tls"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/detcd/detcd/netio/config"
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
	c.ClientTLS = config.TLS{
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
	for _, http2 := range []bool{false, true} {
		gateway := http.Client{Transport: &http.Transport{
			TLSClientConfig:   &cryptotls.Config{RootCAs: a.Pool(), Certificates: shown},
			ForceAttemptHTTP2: http2, DisableKeepAlives: true,
		}}
		body := strings.NewReader(`{"key":"aw==","value":"dg=="}`)
		resp, err := gateway.Post(client.Endpoints()[0]+"/v3/kv/put", "", body)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
	}
	_ = s.Close(context.Background()) // flushes the lines
	text := ""
	for _, e := range logged.FilterMessage("request").All() {
		text += fmt.Sprintf("%s\n", e.ContextMap()["call"])
	}
	const want = `"user":"app".*"OK","revision":[234],"request-bytes":6,"response-bytes":[1-9]`
	if len(regexp.MustCompile(want).FindAllString(text, -1)) != 3 {
		t.Errorf("the request log has %q", text)
	}
}
