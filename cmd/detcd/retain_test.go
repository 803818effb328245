package main

import (
	"testing"
	"time"

	"github.com/detcd/detcd/netio/config"
)

func TestRetained(t *testing.T) {
	for text, want := range map[string]config.Retained{
		"": {}, "24h": {For: 24 * time.Hour}, "10GiB": {Bytes: 10 << 30}, "500MB": {Bytes: 500_000_000}, "90m, 1GiB": {For: 90 * time.Minute, Bytes: 1 << 30},
		"1073741824": {Bytes: 1 << 30}, "2592000B": {Bytes: 2592000},
		"1GiB,90m": {For: 90 * time.Minute, Bytes: 1 << 30},
	} {
		if got, err := parseRetainLog(text); err != nil || got != want {
			t.Errorf("%q: %+v, error %v", text, got, err)
		}
	}
	for _, text := range []string{"0", "30", "1,5h", "-1h", "24h,1h", "1GiB,2GiB", "soon", ",", "24h,", "99EiB",
		"2592000", "31536000", "1h,2592000"} {
		if got, err := parseRetainLog(text); err == nil {
			t.Errorf("%q is taken: %+v", text, got)
		}
	}
}
