package chart

import (
	"context"
	"errors"
	"net"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/detcd/detcd/netio/server"
)

// root is the user who may do all, and the role that says so.
const root = "root"

// connBufferBytes is how many bytes of a connection within the process wait to be read.
const connBufferBytes = 64 << 10

// Protector gives the cluster its password.
type Protector struct {
	password string
	listener *bufconn.Listener
	log      *zap.Logger
}

// Protector prepares the member for being asked within the process; nil: no password is wanted. It is called before the member starts.
func (e *Environment) Protector(c *server.Config) *Protector {
	if e == nil || e.password == "" {
		return nil
	}
	p := &Protector{e.password, bufconn.Listen(connBufferBytes), c.Logger}
	c.ClientListeners = append(c.ClientListeners, p.listener)
	c.ExpectsAuth = true
	return p
}

// Run gives the user root the password, and switches authentication on, unless it is on already: then the password is what it is. All members may do so at a time. It is called when the
// member serves, and goes on until that is done or ctx ends.
func (p *Protector) Run(ctx context.Context) {
	if p == nil {
		return
	}
	client, err := clientv3.New(clientv3.Config{
		Context: ctx, Endpoints: []string{"http://within"}, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return p.listener.DialContext(ctx) }),
		},
	})
	if err != nil {
		p.log.Error("failed to set the root password", zap.Error(err))
		return
	}
	defer client.Close()
	for attempt := 1; ctx.Err() == nil; attempt++ {
		done, err := p.enableAuth(ctx, client)
		if done {
			return
		}
		if attempt&(attempt-1) == 0 { // ever more seldom
			p.log.Warn("cannot confirm yet that the root password is set", zap.Error(err))
		}
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
		}
	}
}

func (p *Protector) enableAuth(ctx context.Context, client *clientv3.Client) (done bool, err error) {
	if status, err := client.AuthStatus(ctx); err != nil || status.Enabled {
		return err == nil, err
	}
	if _, err := client.UserAdd(ctx, root, p.password); errors.Is(err, rpctypes.ErrUserAlreadyExist) {
		if _, err := client.UserChangePassword(ctx, root, p.password); err != nil {
			return false, err
		}
	} else if err != nil {
		return false, err
	}
	if _, err := client.RoleAdd(ctx, root); err != nil && !errors.Is(err, rpctypes.ErrRoleAlreadyExist) {
		return false, err
	}
	if _, err := client.UserGrantRole(ctx, root, root); err != nil {
		return false, err
	}
	if _, err := client.AuthEnable(ctx); err != nil {
		return false, err
	}
	// etcd's own image ignores the variable, so it may be a leftover.
	p.log.Warn("enabled authentication with the root password from ETCD_ROOT_PASSWORD; clients " +
		"must now log in. If this is not intended, unset the variable on all members, and " +
		"disable authentication as root")
	return true, nil
}
