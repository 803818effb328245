package apiserver

import (
	"testing"
	"time"

	"github.com/detcd/detcd/netio/config"
)

func TestKeepAlive_BothOrNeither(t *testing.T) {
	const interval, timeout = time.Minute, time.Second
	for _, c := range []struct {
		interval, timeout time.Duration
		both              bool
	}{
		{interval, timeout, true},
		{interval, 0, false},
		{0, timeout, false},
		{-1, timeout, false},
		{0, 0, false},
	} {
		got := http2Config(&config.Member{KeepAliveInterval: c.interval, KeepAliveTimeout: c.timeout})
		if c.both && (got.PingAfter != interval || got.PingTimeout != timeout) || !c.both && (got.PingAfter != 0 || got.PingTimeout != 0) {
			t.Errorf("%v, %v: %v and %v", c.interval, c.timeout, got.PingAfter, got.PingTimeout)
		}
	}
}
