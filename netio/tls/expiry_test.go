package tls

import (
	"crypto/x509"
	"os"
	"testing"
	"time"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

func TestExpires_IsWhenTheFirstOneEnds(t *testing.T) {
	authority, stranger := tlstest.NewAuthority(t, "ca"), tlstest.NewAuthority(t, "other")
	lasting := func(d time.Duration) func(*x509.Certificate) {
		return func(c *x509.Certificate) { c.NotAfter = time.Now().Add(d) }
	}
	short, long := authority.Issue("short", lasting(time.Hour)), authority.Issue("long", lasting(1000*time.Hour))
	foreign := stranger.Issue("foreign", lasting(1000*time.Hour))
	for name, c := range map[string]struct {
		config config.TLS
		want   time.Time
	}{
		"the one that is shown":            {config.TLS{CertFile: short.CertFile, KeyFile: short.KeyFile, TrustedCAFile: authority.File}, short.Cert.NotAfter},
		"the one for dialling":             {config.TLS{CertFile: long.CertFile, KeyFile: long.KeyFile, DialCertFile: short.CertFile, DialKeyFile: short.KeyFile}, short.Cert.NotAfter},
		"the authority":                    {config.TLS{CertFile: long.CertFile, KeyFile: long.KeyFile, TrustedCAFile: authority.File}, authority.Cert.NotAfter},
		"another one's authority":          {config.TLS{CertFile: foreign.CertFile, KeyFile: foreign.KeyFile, TrustedCAFile: authority.File}, foreign.Cert.NotAfter},
		"no authority that could be asked": {config.TLS{CertFile: long.CertFile, KeyFile: long.KeyFile}, long.Cert.NotAfter},
		"none is shown":                    {config.TLS{TrustedCAFile: authority.File}, time.Time{}},
	} {
		credentials, _ := open(t, c.config)
		if end, shown := credentials.Expires(); !end.Equal(c.want) || shown == c.want.IsZero() {
			t.Errorf("%s: %v, %v, want %v", name, end, shown, c.want)
		}
	}
}

// A file that is exchanged counts at once.
func TestExpires_FollowsTheFiles(t *testing.T) {
	authority := tlstest.NewAuthority(t, "ca")
	old, renewed := authority.Issue("old", tlstest.Expired), authority.Issue("new", nil)
	credentials, _ := open(t, config.TLS{CertFile: old.CertFile, KeyFile: old.KeyFile, TrustedCAFile: authority.File})
	if end, _ := credentials.Expires(); !end.Equal(old.Cert.NotAfter) {
		t.Errorf("one that has ended: %v, want %v", end, old.Cert.NotAfter)
	}
	for from, to := range map[string]string{renewed.CertFile: old.CertFile, renewed.KeyFile: old.KeyFile} {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	if end, _ := credentials.Expires(); !end.Equal(renewed.Cert.NotAfter) {
		t.Errorf("after the exchange: %v, want %v", end, renewed.Cert.NotAfter)
	}
}

func TestReloadFails_UntilTheFilesAreUsable(t *testing.T) {
	authority := tlstest.NewAuthority(t, "ca")
	own, renewed := authority.Issue("own", nil), authority.Issue("renewed", nil)
	credentials, _ := open(t, config.TLS{CertFile: own.CertFile, KeyFile: own.KeyFile})
	for i, step := range []struct {
		change func()
		fails  bool
	}{
		{func() {}, false},
		{func() { tlstest.Copy(t, renewed.CertFile, own.CertFile) }, true},
		{func() {}, true}, // although the files have not changed again
		{func() { tlstest.Copy(t, renewed.KeyFile, own.KeyFile) }, false},
		{func() { _ = os.Remove(own.KeyFile) }, true},
		{func() { tlstest.Copy(t, renewed.KeyFile, own.KeyFile) }, false},
	} {
		step.change()
		if credentials.ReloadFails() != step.fails {
			t.Errorf("step %d: want %t", i, step.fails)
		}
	}
}
