package apiserver

import (
	"testing"

	"google.golang.org/grpc/metadata"
)

func TestForwardedFor_IsWhatTheGatewaySaysLast(t *testing.T) {
	for said, want := range map[string]string{
		"10.0.0.7": "10.0.0.7", "made up, 10.0.0.7": "10.0.0.7", "": "", "2001:db8:1:2:3:4:5:6": "2001:db8:1:2::/64",
	} {
		if got := forwardedFor(metadata.Pairs("x-forwarded-for", said)); got != want {
			t.Errorf("%q: %q, want %q", said, got, want)
		}
	}
}
