package main

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/transport"

	"github.com/detcd/detcd/netio/tls/tlstest"
)

func TestStart_RefusesWhatCannotTakeEffect(t *testing.T) {
	a := tlstest.NewAuthority(t, "authority")
	root := a.Issue("root", nil)
	for flags, want := range map[string]string{
		"surplus":                             "unknown command",
		"--experimental-leasing-prefix=l/":    "not supported",
		"--resolver-prefix=p":                 "give both",
		"--resolver-ttl=5":                    "give both",
		"--discovery-srv-name=n":              "needs --discovery-srv",
		"--max-send-bytes=-1":                 "must not be negative",
		"--cert-file=c":                       "--cert-file needs TLS",
		"--trusted-ca-file=ca":                "--trusted-ca-file needs TLS",
		"--client-crl-file=crl":               "--client-crl-file needs TLS",
		"--tls-min-version=TLS1.3":            "--tls-min-version needs TLS",
		"--metrics-addr=https://127.0.0.1:0":  "needs TLS",
		"--auto-tls --client-crl-file=crl":    "needs --trusted-ca-file",
		"--cacert=ca --endpoints=http://a:1":  "use https://",
		"--endpoints=http://a:1,https://b:1":  "use https://",
		"--auto-tls --listen-cipher-suites=X": "X",

		"--auto-tls --tls-min-version=TLS1.3 --tls-max-version=TLS1.2": "is above",
		"--cert=" + root.CertFile + " --key=" + root.KeyFile:           `common name "root"`,
	} {
		c := newStartCommand()
		// If the flags are accepted, the proxy fails to listen.
		c.SetArgs(append(strings.Fields(flags), "--listen-addr=invalid", "--data-dir="+t.TempDir()))
		c.SetErr(io.Discard)
		if err := c.Execute(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", flags, err, want)
		}
	}
}

func TestOptions_AcceptWhatEtcdsProxyDoes(t *testing.T) {
	for flags, advertised := range map[string]string{
		"--max-send-bytes=0 --max-recv-bytes=0": "127.0.0.1:23790",
		"--tls-min-version= --tls-max-version=": "127.0.0.1:23790",
		"--listen-addr=0.0.0.0:23790":           "127.0.0.1:23790",
		"--listen-addr=[::]:1":                  "127.0.0.1:1",
		"--listen-addr=:1":                      "127.0.0.1:1",
		"--listen-addr=proxy.test:1":            "proxy.test:1",
	} {
		var o options
		f := pflag.NewFlagSet("", pflag.ContinueOnError)
		o.register(f)
		err := errors.Join(f.Parse(strings.Fields(flags)), o.complete(f))
		if err != nil || o.advertised != advertised || min(o.maxRequestBytes, o.maxResultBytes) < 1<<20 {
			t.Errorf("%s: advertises %s, with limits %d and %d, and error %v",
				flags, o.advertised, o.maxRequestBytes, o.maxResultBytes, err)
		}
	}
}

func TestDialTLS_RefusesARotatedCertificateThatNamesAUser(t *testing.T) {
	a := tlstest.NewAuthority(t, "authority")
	own, root := a.Issue("", nil), a.Issue("root", nil)
	config, err := dialTLS(transport.TLSInfo{CertFile: own.CertFile, KeyFile: own.KeyFile}, nil)
	if err != nil {
		t.Fatal(err)
	}
	tlstest.Copy(t, root.CertFile, own.CertFile)
	tlstest.Copy(t, root.KeyFile, own.KeyFile)
	if _, err := config.GetClientCertificate(nil); err == nil || !strings.Contains(err.Error(), `"root"`) {
		t.Errorf("got error %v", err)
	}
}

func TestOrdering_MakesReadsLinearizable(t *testing.T) {
	for _, ordering := range []bool{false, true} {
		read := &pb.RangeRequest{Key: []byte("k"), Serializable: true}
		txn := &pb.TxnRequest{
			Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: read}}}}
		f := &forwarder{options: &options{ordering: ordering}}
		if err := f.editRequest(t.Context(), &method{}, txn); err != nil || read.Serializable == ordering {
			t.Errorf("ordering %v: got %v and error %v", ordering, read, err)
		}
	}
}
