package discovery

import (
	"net/url"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/discovery/dnstest"
)

func urls(t *testing.T, texts ...string) (all []url.URL) {
	t.Helper()
	for _, text := range texts {
		u, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, *u)
	}
	return all
}

func TestBySRV(t *testing.T) {
	dnstest.Serve(t,
		"_etcd-server._tcp.plain.test. IN SRV 0 0 2380 one.plain.test.",
		"_etcd-server._tcp.plain.test. IN SRV 0 0 2380 two.plain.test.",
		"_etcd-server._tcp.plain.test. IN SRV 0 0 2390 two.plain.test.",
		"_etcd-server-ssl._tcp.secure.test. IN SRV 0 0 2380 one.plain.test.",
		"_etcd-server-ssl-blue._tcp.secure.test. IN SRV 0 0 2380 two.plain.test.",
		"_etcd-server-ssl._tcp.both.test. IN SRV 0 0 2380 one.plain.test.",
		"_etcd-server._tcp.both.test. IN SRV 0 0 2381 two.plain.test.",
		"_etcd-server._tcp.both.test. IN SRV 0 0 2382 two.plain.test.",
		"_etcd-server._tcp.early.test. IN SRV 0 0 2380 one.plain.test.",
		"_etcd-server._tcp.early.test. IN SRV 0 0 2380 not-yet.plain.test.",
		"one.plain.test. IN A 127.0.0.1",
		"two.plain.test. IN A 127.0.0.2",
	)
	for _, c := range []struct {
		domain, service, advertised string
		want, refused               string
	}{
		// A member finds itself by its address, whatever the record calls its host.
		{"plain.test", "", "http://127.0.0.2:2380", "0=http://one.plain.test:2380,me=http://two.plain.test:2380,1=http://two.plain.test:2390", ""},
		{"plain.test", "", "http://two.plain.test:2380", "0=http://one.plain.test:2380,me=http://two.plain.test:2380,1=http://two.plain.test:2390", ""},
		{"secure.test", "", "https://127.0.0.1:2380", "me=https://one.plain.test:2380", ""},
		{"secure.test", "blue", "https://127.0.0.2:2380", "me=https://two.plain.test:2380", ""},
		// Members with TLS and without are one cluster, and no two of them have one name.
		{"both.test", "", "http://127.0.0.2:2381", "0=https://one.plain.test:2380,me=http://two.plain.test:2381,1=http://two.plain.test:2382", ""},
		{"plain.test", "", "http://127.0.0.3:2380", "", `cannot find local etcd member "me" in SRV records`},
		{"secure.test", "", "http://127.0.0.1:2380", "", "scheme"},
		{"early.test", "", "http://127.0.0.1:2380", "", "not-yet.plain.test.:2380, but only 1 of them"},
		{"nowhere.test", "", "http://127.0.0.1:2380", "", "--discovery-srv=nowhere.test"},
	} {
		t.Run(c.domain+c.service+" "+c.advertised, func(t *testing.T) {
			settings := config.Discovery{Domain: c.domain, Service: c.service}
			got, err := BySRV(&settings, "me", urls(t, c.advertised), zap.NewNop())
			if c.refused != "" {
				if err == nil || !strings.Contains(err.Error(), c.refused) {
					t.Errorf("%q, %v; want an error with %q", got, err, c.refused)
				}
				return
			}
			if err != nil || order(got) != order(c.want) {
				t.Errorf("%q, %v; want %q", got, err, c.want)
			}
		})
	}
}

// order makes lists comparable: resolvers give records of one priority in any order, and so the numbers, too.
func order(cluster string) string {
	var named, others []string
	for _, m := range strings.Split(cluster, ",") {
		name, address, _ := strings.Cut(m, "=")
		if name == "me" {
			named = append(named, address)
		} else {
			others = append(others, address)
		}
	}
	if len(others) == 2 && others[0] > others[1] {
		others[0], others[1] = others[1], others[0]
	}
	return strings.Join(named, ",") + "; " + strings.Join(others, ",")
}
