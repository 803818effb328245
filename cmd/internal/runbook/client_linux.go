package runbook

import (
	"context"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	password       = "secret" // of root and app
	requestTimeout = 10 * time.Second
)

// ClientURL returns the first advertised client URL in the service's settings.
func (v *Service) ClientURL() string {
	url, _, _ := strings.Cut(v.Get("ETCD_ADVERTISE_CLIENT_URLS"), ",")
	return url
}

// dial connects to this member alone, with the certificates that its machine has now.
func (v *Service) dial(user string, timeout time.Duration) (*clientv3.Client, error) {
	if !v.Runs() {
		return nil, fmt.Errorf("%v is not running", v)
	}
	dir := v.Machine.Path("/etc/detcd/")
	files := transport.TLSInfo{TrustedCAFile: dir + "ca.pem", CertFile: dir + "client.pem",
		KeyFile: dir + "client.key"}
	tls, err := files.ClientConfig()
	if err != nil {
		return nil, err
	}
	config := clientv3.Config{Endpoints: []string{v.ClientURL()}, TLS: tls, DialTimeout: timeout,
		Context: v.Machine.site.ctx, Logger: zap.NewNop()}
	if user != "" {
		config.Username = user
		config.Password = password
	}
	return clientv3.New(config)
}

// call makes requests on a new connection.
func (v *Service) call(user string, requests func(context.Context, *clientv3.Client) error) error {
	client, err := v.dial(user, requestTimeout)
	if err == nil {
		defer client.Close()
		ctx, cancel := context.WithTimeout(client.Ctx(), requestTimeout)
		defer cancel()
		err = requests(ctx, client)
	}
	if err != nil {
		return fmt.Errorf("%v: %w", v, err)
	}
	return nil
}

// Client returns a client of this member, logged in as root. The site closes it.
func (v *Service) Client() (client *clientv3.Client) {
	s := v.Machine.site
	s.T.Helper()
	s.Eventually("log in", func() (err error) {
		client, err = v.dial("root", requestTimeout)
		return err
	})
	s.closers = append(s.closers, client)
	return client
}

func (v *Service) status() (status *clientv3.StatusResponse, err error) {
	err = v.call("root", func(ctx context.Context, c *clientv3.Client) error {
		status, err = c.Status(ctx, v.ClientURL())
		return err
	})
	return status, err
}

// ID returns the ID of a running member, as `member list` prints it.
func (v *Service) ID() (id string) {
	v.Machine.site.T.Helper()
	v.Machine.site.Eventually("get the member ID", func() error {
		status, err := v.status()
		if err == nil {
			id = fmt.Sprintf("%x", status.Header.MemberId)
		}
		return err
	})
	return id
}
