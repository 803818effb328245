package embed

import (
	"crypto/tls"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/netio/config"
)

func timeouts(heartbeat, election time.Duration) func(*config.Member) {
	return func(c *config.Member) { c.HeartbeatInterval, c.ElectionTimeout = heartbeat, election }
}

// Tests shorten the timeouts. etcd's embed accepts any from 1 ms, with five heartbeats or more.
func TestStart_AcceptsTheTimeoutsThatEtcdDoes(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range [][2]time.Duration{{ms, 5 * ms}, {10 * ms, 50 * ms}, {100 * ms, 500 * ms},
		{100 * ms, 50 * time.Second}} {
		swap(t, Config{Dir: t.TempDir(), Adjust: timeouts(c[0], c[1])}, "v")
	}
}

func TestStart_RefusesWhatTheFlagsDo(t *testing.T) {
	const ms = time.Millisecond
	for want, adjust := range map[string]func(*config.Member){
		"--heartbeat-interval must be >0": timeouts(0, time.Second),
		"at least 1ms (set to 100ns)":     timeouts(100, 1000),
		"--election-timeout must be >0":   timeouts(100*ms, 0),
		"[50ms] should be at least as 5":  timeouts(100*ms, 50*ms),
		"[499ms] should be at least as 5": timeouts(100*ms, 499*ms),
		"[50001ms] is too long":           timeouts(100*ms, 50001*ms),

		"--name is 4097":      func(c *config.Member) { c.Name = strings.Repeat("n", 4097) },
		"--data-dir is empty": func(c *config.Member) { c.DataDir = "" },
		"--max-learners":      func(c *config.Member) { c.MaxLearners = -1 },
		"--retain-log":        func(c *config.Member) { c.RetainLog.For = -1 },
		"--request-log":       func(c *config.Member) { c.RequestLog = "write" },
		"--ui needs":          func(c *config.Member) { c.UI, c.Gateway = true, false },
		"sampling-rate":       func(c *config.Member) { c.Tracing.PerMillion = 1e6 + 1 },
		"--discovery-token":   func(c *config.Member) { c.Discovery.Registry.Token = "t" },
		"empty host":          func(c *config.Member) { c.AdvertisePeerURLs[0].Host = ":2380" },
		"(TLS1.3) is greater than max version (TLS1.2)": func(c *config.Member) {
			c.ClientTLS.MinVersion, c.ClientTLS.MaxVersion = tls.VersionTLS13, tls.VersionTLS12
		},
	} {
		dir := t.TempDir()
		wantRefusal(t, Config{Dir: dir, Adjust: adjust}, want)
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("%s: it leaves %v, error %v", want, left, err)
		}
	}
}
