package runbook

import (
	"context"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

const (
	password       = "secret" // of root and app
	requestTimeout = 10 * time.Second
)

// ClientURL returns the first advertised client URL in the service's settings.
func (se *Service) ClientURL() string {
	url, _, _ := strings.Cut(se.Get("ETCD_ADVERTISE_CLIENT_URLS"), ",")
	return url
}

// dial connects to this member alone, with the certificates that its machine has now.
func (se *Service) dial(
	user string, timeout time.Duration, options ...grpc.DialOption,
) (*clientv3.Client, error) {
	if !se.IsRunning() {
		return nil, fmt.Errorf("%v is not running", se)
	}
	config, err := se.clientConfig(user, timeout)
	if err != nil {
		return nil, err
	}
	config.DialOptions = options
	return clientv3.New(config)
}

func (se *Service) clientConfig(user string, timeout time.Duration) (clientv3.Config, error) {
	dir := se.Machine.Path("/etc/detcd/")
	files := transport.TLSInfo{TrustedCAFile: dir + "ca.pem", CertFile: dir + "client.pem",
		KeyFile: dir + "client.key"}
	tls, err := files.ClientConfig()
	config := clientv3.Config{Endpoints: []string{se.ClientURL()}, TLS: tls, DialTimeout: timeout,
		Context: se.Machine.site.ctx, Logger: zap.NewNop()}
	if user != "" {
		config.Username = user
		config.Password = password
	}
	return config, err
}

// call makes requests on a new connection.
func (se *Service) call(user string, requests func(context.Context, *clientv3.Client) error) error {
	client, err := se.dial(user, requestTimeout)
	if err == nil {
		defer client.Close()
		ctx, cancel := context.WithTimeout(client.Ctx(), requestTimeout)
		defer cancel()
		err = requests(ctx, client)
	}
	if err != nil {
		return fmt.Errorf("%v: %w", se, err)
	}
	return nil
}

// Client returns a client of this member, logged in as root. The site closes it.
func (se *Service) Client() (client *clientv3.Client) {
	s := se.Machine.site
	s.T.Helper()
	s.Eventually("log in", func() (err error) {
		client, err = se.dial("root", requestTimeout)
		return err
	})
	s.closers = append(s.closers, client)
	return client
}

func (se *Service) status() (status *clientv3.StatusResponse, err error) {
	err = se.call("root", func(ctx context.Context, c *clientv3.Client) error {
		status, err = c.Status(ctx, se.ClientURL())
		return err
	})
	return status, err
}

// ID returns the ID of a running member, as `member list` prints it.
func (se *Service) ID() (id string) {
	se.Machine.site.T.Helper()
	se.Machine.site.Eventually("get the member ID", func() error {
		status, err := se.status()
		if err == nil {
			id = fmt.Sprintf("%x", status.Header.MemberId)
		}
		return err
	})
	return id
}
