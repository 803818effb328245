// Package cluster runs members as real processes on the loopback interface, and injects process,
// disk and network faults. It reports each process that exits unexpectedly, fails after SIGTERM, or
// logs a bug.
//
// Concurrency: one goroutine starts, stops and damages members. Any goroutine may inspect them.
package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// Config describes a cluster.
type Config struct {
	Program Program
	Dir     string // for data, logs and certificates
	Members int
	TLS     bool
	// Flags are for all members, and OwnFlags only for those that run detcd.
	Flags, OwnFlags []string
	// Fail is called when a member exits unexpectedly, fails after SIGTERM, or logs a bug.
	Fail func(error)
}

// Cluster is a set of members and the network between them.
type Cluster struct {
	Members []*Member
	Network *Network
	// TLS is the client configuration, or nil without TLS.
	TLS *tls.Config
	// BackupFlags apply to members that support continuous backup, from their next start.
	BackupFlags []string

	config       Config
	certificate  tlstest.Pair
	httpClient   *http.Client
	releasePorts func()
}

// New returns a cluster whose members are not started yet.
func New(config Config) (*Cluster, error) {
	c := &Cluster{config: config}
	if err := os.MkdirAll(config.Dir, 0o700); err != nil {
		return nil, err
	}
	if config.TLS {
		pair, err := tlstest.SelfSigned(config.Dir)
		if err != nil {
			return nil, fmt.Errorf("create a certificate: %w", err)
		}
		c.certificate = pair
		c.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		c.TLS.RootCAs.AddCert(pair.Cert)
	}
	c.httpClient = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		TLSClientConfig: c.TLS.Clone(), DisableKeepAlives: true}}
	addresses, release, err := processtest.Reserve(3 * config.Members)
	if err != nil {
		return nil, err
	}
	c.releasePorts = release
	for i := range config.Members {
		name := fmt.Sprint("m", i)
		c.Members = append(c.Members, &Member{
			Name: name, Dir: filepath.Join(config.Dir, name), cluster: c, Program: config.Program,
			Client: addresses[3*i], peer: addresses[3*i+1], proxy: addresses[3*i+2],
			process: new(processtest.Member),
		})
	}
	c.Network, err = newNetwork(c.Members)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// Start starts all members that are not running.
func (c *Cluster) Start() error {
	for _, m := range c.Members {
		if err := m.Start(); err != nil {
			return err
		}
	}
	return nil
}

// Close kills all processes, and keeps their files.
func (c *Cluster) Close() {
	for _, m := range c.Members {
		m.Kill()
	}
	c.Network.close()
	c.releasePorts()
}

// Addresses returns the members' client addresses.
func (c *Cluster) Addresses() (all []string) {
	for _, m := range c.Members {
		all = append(all, m.Client)
	}
	return all
}

// Restore creates the data directories of a new cluster, with a command of the offline tool.
func (c *Cluster) Restore(ctx context.Context, command ...string) error {
	for _, m := range c.Members {
		if err := c.config.Program.RunUtl(ctx, slices.Concat(command, m.identityFlags())...); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) url(address string) string {
	if c.config.TLS {
		return "https://" + address
	}
	return "http://" + address
}

func (c *Cluster) initialCluster() string {
	var all []string
	for _, m := range c.Members {
		all = append(all, m.Name+"="+m.PeerURL())
	}
	return strings.Join(all, ",")
}
