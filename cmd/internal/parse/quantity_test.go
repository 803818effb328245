package parse

import (
	"testing"
	"time"
)

// checkParser tries a parser on the inputs that it must read, and on those that it must refuse.
func checkParser[T comparable](t *testing.T, read func(string) (T, error), good map[string]T,
	bad ...string) {
	t.Helper()
	for text, want := range good {
		if got, err := read(text); err != nil || got != want {
			t.Errorf("%q is %v, error %v; want %v", text, got, err, want)
		}
	}
	for _, text := range bad {
		if got, err := read(text); err == nil {
			t.Errorf("%q is accepted as %v", text, got)
		}
	}
}

func TestDuration(t *testing.T) {
	const day = 24 * time.Hour
	checkParser(t, Duration, map[string]time.Duration{
		"0": 0, "0d": 0, "168h0m0s": 7 * day, " 30d\n": 30 * day, "1w": 7 * day,
		"1d12h": 36 * time.Hour, "90s": 90 * time.Second, "500ms": time.Second / 2,
	}, "", "30", "1.5", "d", "1d2", "1M", "1 month", "10 m", "1,5d", "1.5d", "-1h", "1d-1h",
		"300000d", "100000d100000d")
}

func TestSize(t *testing.T) {
	checkParser(t, Size, map[string]int64{
		"0": 0, "-1": -1, "8000000": 8e6, "010000000": 1e7, "2G": 2e9, "-1G": -1e9,
		"2GiB": 2 << 30, "2Gi": 2 << 30, "512m": 512e6, "1.5 GB": 15e8, "512B": 512, "0GiB": 0,
	}, "", "512", "65536", "2.5", "0.5", "1,5G", "9EiB", "50%", "GiB", "0x200000", "4_096", "0.5B")
	checkParser(t, Bytes, map[string]int64{"512": 512, "1KiB": 1024}, "0.5")
}

func TestEndpoint(t *testing.T) {
	read := func(text string) (string, error) { return Endpoint(text, true), nil }
	checkParser(t, read, map[string]string{
		" a:1": "https://a:1", "a:1/": "https://a:1", "[::1]:1": "https://[::1]:1",
		"http://a:1/": "http://a:1", "unix:a": "unix://a", "unixs:///a": "unixs:///a",
	})
}
