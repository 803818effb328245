package tls

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// book is a resolver that knows some hosts by their names, and some addresses.
type book struct {
	hosts     map[string]string // host: address
	addresses map[string]string // address: host
}

func (b book) LookupAddr(_ context.Context, address string) ([]string, error) {
	if name, ok := b.addresses[address]; ok {
		return []string{name + "."}, nil
	}
	return nil, errors.New("no name for " + address)
}

func (b book) LookupIPAddr(_ context.Context, host string) ([]net.IPAddr, error) {
	if address, ok := b.hosts[host]; ok {
		return []net.IPAddr{{IP: net.ParseIP("192.0.2.99")}, {IP: net.ParseIP(address)}}, nil
	}
	return nil, errors.New("no address for " + host)
}

func TestBelongsTo_FindsAHostByItsNameOrByTheAddress(t *testing.T) {
	known := book{hosts: map[string]string{"a.example": "10.0.0.1", "b.example": "10.0.0.2"}, addresses: map[string]string{"10.0.0.3": "pod-3.example"}}
	for _, c := range []struct {
		address, hosts string
		want           bool
		says           string
	}{
		{"10.0.0.1", "a.example", true, ""},
		{"10.0.0.2", "a.example b.example", true, ""},
		{"10.0.0.2", "a.example", false, ""},
		{"10.0.0.3", "pod-3.example", true, ""},
		{"10.0.0.3", "*.example", true, ""},
		{"10.0.0.3", "pod-4.example *.other", false, "no address for pod-4.example"},
		{"10.0.0.4", "*.example", false, "no name for 10.0.0.4"},
		{"10.0.0.3", "", false, ""},
	} {
		got, err := addressMatchesHosts(t.Context(), known, net.ParseIP(c.address), strings.Fields(c.hosts))
		if got != c.want || c.says != "" && (err == nil || !strings.Contains(err.Error(), c.says)) {
			t.Errorf("%s of %q: %v, error %v", c.address, c.hosts, got, err)
		}
	}
}

// deaf is a book in which the lookup of an address, and of one host, gets no answer.
type deaf struct{ book }

func (deaf) LookupAddr(ctx context.Context, _ string) ([]string, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (d deaf) LookupIPAddr(ctx context.Context, host string) ([]net.IPAddr, error) {
	if host == "hangs.example" {
		<-ctx.Done()
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return d.book.LookupIPAddr(ctx, host)
}

func TestBelongsTo_ALookupThatHangsDelaysNoOther(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	ask := deaf{book{hosts: map[string]string{"a.example": "10.0.0.1"}}}
	got, err := addressMatchesHosts(ctx, ask, net.ParseIP("10.0.0.1"), []string{"hangs.example", "a.example"})
	if !got || ctx.Err() != nil {
		t.Errorf("%v, error %v; the time for it: %v", got, err, ctx.Err())
	}
}
