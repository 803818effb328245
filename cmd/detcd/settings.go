package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/server"
)

// serverConfig validates the flags as etcd does, and converts them to a config.Member. It also
// derives the defaults that depend on other flags. notes are lines for the log.
func (o options) serverConfig() (cfg config.Member, notes []string, err error) {
	if err := o.validate(); err != nil {
		return cfg, nil, err
	}
	if err := o.validateDetcdFlags(); err != nil {
		return cfg, nil, err
	}
	o.fillConfig(&cfg)
	cfg.Follow = o.followURLs()
	cfg.BackupOff = o["backup-to"].off
	cfg.BackupRecipientsOff = o["backup-recipient"].off
	// Check before the arguments are logged: a rejected URL or key may contain a secret.
	if err := server.CheckBackups(&cfg); err != nil {
		return cfg, nil, err
	}
	if err := o.validateFollow(&cfg); err != nil {
		return cfg, nil, err
	}
	cfg.JoinExisting = o.getString("initial-cluster-state") == "existing"
	cfg.AuthTokenTTL = time.Duration(o.getInt("auth-token-ttl")) * time.Second
	cfg.History = o.compactionPolicy()
	cfg.HeartbeatInterval = o.getMilliseconds("heartbeat-interval")
	cfg.ElectionTimeout = o.getMilliseconds("election-timeout")
	cfg.KeepAlarms = !o.getBool("alarm-auto-disarm")
	cfg.Profiles = o.getBool("enable-pprof")
	cfg.ExtensiveMetrics = o.getString("metrics") == "extensive"
	cfg.SetMemberLocalAddr = o.gateEnabled("SetMemberLocalAddr") || o.getBool("experimental-set-member-localaddr")
	cfg.CorruptCheckTime = max(0, o.getDuration("corrupt-check-time"))
	cfg.InitialCorruptCheck = o.gateEnabled("InitialCorruptCheck") || o.getBool("experimental-initial-corrupt-check")
	if o.gateEnabled("CompactHashCheck") || o.getBool("experimental-compact-hash-check-enabled") {
		cfg.CompactHashCheckTime = o.getDuration("compact-hash-check-time")
	}
	if o["snapshot-count"].source != fromDefault {
		cfg.SnapshotEntries = o.getUint("snapshot-count")
	}
	if cfg.WarnApplyDuration == 0 {
		cfg.WarnApplyDuration = config.Default().WarnApplyDuration
	}
	if cfg.WarnUnaryDuration == 0 {
		cfg.WarnUnaryDuration = config.Default().WarnUnaryDuration
	}
	if cfg.DataDir == "" {
		cfg.DataDir = cfg.Name + ".etcd"
		notes = append(notes, "'data-dir' was empty; using default")
	}
	if o.getBool("enable-distributed-tracing") {
		cfg.Tracing = config.Tracing{
			Address: o.getString("distributed-tracing-address"), Service: o.getString("distributed-tracing-service-name"),
			Instance: o.getString("distributed-tracing-instance-id"), PerMillion: o.getInt("distributed-tracing-sampling-rate"),
		}
	}
	interval := o.getDuration("backup-snapshot-interval")
	if interval < 0 {
		return cfg, notes, fmt.Errorf("--backup-snapshot-interval is %v: use a duration such as "+
			"7d, or off", interval)
	}
	cfg.BackupSnapshotInterval = cmp.Or(interval, -1) // in programs that predate it, 0 is a day
	cfg.RetainLog, err = parseRetainLog(o.getString("retain-log"))
	if err != nil {
		return cfg, notes, err
	}
	cfg.ClientTLS, err = o.clientTLS()
	if err != nil {
		return cfg, notes, err
	}
	cfg.PeerTLS, err = o.peerTLS()
	if err != nil {
		return cfg, notes, err
	}
	if o.getUint("bootstrap-defrag-threshold-megabytes") > 0 {
		notes = append(notes, "Skipping defragmentation") // etcd's text, which tests expect
	}
	notes = append(notes, o.setDefaultAdvertiseHost(&cfg)...)
	cfg.Discovery = o.discoveryConfig()
	if cfg.Discovery.Domain != "" && cfg.PeerTLS.TrustedCAFile == "" {
		// As in etcd, peer certificates must be valid for the domain if no CA is set. Forged SRV
		// records alone then cannot redirect a member.
		cfg.PeerTLS.ServerName = cfg.Discovery.Domain
	}
	if cfg.InitialCluster == "" && !o.usesDiscovery() {
		cfg.InitialCluster = initialCluster(cfg.Name, cfg.AdvertisePeerURLs, o["initial-advertise-peer-urls"].source != fromDefault)
	}
	return cfg, notes, server.Validate(&cfg)
}

// getMilliseconds returns a number of milliseconds. One that overflows becomes the longest
// duration, lest it wrap around to a valid one.
func (o options) getMilliseconds(name string) time.Duration {
	const longest = uint64(math.MaxInt64 / time.Millisecond)
	return time.Duration(min(o.getUint(name), longest)) * time.Millisecond
}

// initialCluster returns the --initial-cluster of this member alone. Changed peer URLs require an
// explicit cluster: with the default name, the default cluster stays, and the mismatch fails the
// startup, as in etcd.
func initialCluster(name string, advertised []url.URL, peerURLsSet bool) string {
	if name == "default" && peerURLsSet {
		return "default=http://localhost:2380"
	}
	members := make([]string, len(advertised))
	for i := range advertised {
		members[i] = name + "=" + advertised[i].String()
	}
	return strings.Join(members, ",")
}

// validate checks what only the flags show, with etcd's error messages. server.Validate checks the
// resulting settings.
func (o options) validate() error {
	if err := o.validateDiscovery(); err != nil {
		return err
	}
	listenSource := o["listen-client-urls"].source
	if (listenSource == fromCommandLine || listenSource == fromEnvironment) && o["advertise-client-urls"].source == fromDefault {
		return errors.New("--advertise-client-urls is required when --listen-client-urls is set explicitly")
	}
	switch m := o.getString("auto-compaction-mode"); m {
	case "periodic", "revision":
	case "":
		return errors.New("undefined auto-compaction-mode")
	default:
		return fmt.Errorf("unknown auto-compaction-mode %q", m)
	}
	if _, err := o.compactionRetention(); err != nil {
		return err
	}
	if o.getDuration("compact-hash-check-time") <= 0 {
		return fmt.Errorf("--compact-hash-check-time must be >0 (set to %v)", o.getDuration("compact-hash-check-time"))
	}
	switch l := o.getString("logger"); l {
	case "zap":
	case "capnslog":
		return errors.New("--logger=capnslog is removed in v3.5")
	default:
		return fmt.Errorf("unknown logger option %q", l)
	}
	if f := o.getString("log-format"); f != "json" && f != "console" && f != "" {
		return fmt.Errorf("unknown log format: %s, supported values json, console", f)
	}
	return nil
}

// compactionRetention returns the revision history to keep, in revisions or as a duration. A plain
// number means hours in periodic mode.
func (o options) compactionRetention() (time.Duration, error) {
	text := o.getString("auto-compaction-retention")
	if text == "" {
		return 0, nil
	}
	if n, err := strconv.Atoi(text); err == nil && n >= 0 {
		if o.getString("auto-compaction-mode") == "revision" {
			return time.Duration(n), nil
		}
		return time.Duration(n) * time.Hour, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, fmt.Errorf("error parsing CompactionRetention: %w", err)
	}
	return d, nil
}

// compactionPolicy returns the auto-compaction retention. A zero or negative one disables
// auto-compaction.
func (o options) compactionPolicy() (policy config.History) {
	retention, _ := o.compactionRetention() // already validated
	if retention = max(retention, 0); o.getString("auto-compaction-mode") == "revision" {
		policy.Revisions = int64(retention)
	} else {
		policy.Time = retention
	}
	return policy
}

func isUnix(u url.URL) bool { return u.Scheme == "unix" || u.Scheme == "unixs" }

// setDefaultAdvertiseHost puts this machine's address into default advertised URLs if the member
// listens on all addresses. Other machines could not reach it at localhost.
func (o options) setDefaultAdvertiseHost(cfg *config.Member) []string {
	replace := func(advertised []url.URL, listen []url.URL, flag string) bool {
		if o[flag].source != fromDefault || len(listen) == 0 || listen[0].Hostname() != "0.0.0.0" {
			return false
		}
		host, ok := outboundHost()
		if ok {
			advertised[0].Host = net.JoinHostPort(host, listen[0].Port())
		}
		return ok
	}
	peerChanged := replace(cfg.AdvertisePeerURLs, cfg.ListenPeerURLs, "initial-advertise-peer-urls")
	clientChanged := replace(cfg.AdvertiseClientURLs, cfg.ListenClientURLs, "advertise-client-urls")
	if peerChanged || clientChanged {
		return []string{"detected default host for advertise"}
	}
	return nil
}

// outboundHost returns this machine's address on its default route. It sends nothing: connecting a
// UDP socket only selects a route.
func outboundHost() (string, bool) {
	c, err := net.Dial("udp", "192.0.2.1:9")
	if err != nil {
		return "", false
	}
	defer c.Close()
	a, ok := c.LocalAddr().(*net.UDPAddr)
	return a.IP.String(), ok
}
