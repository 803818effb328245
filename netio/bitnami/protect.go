package bitnami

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

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/server"
)

// root is the name of the root user and its role.
const root = "root"

// connBufferBytes is the buffer size of an in-process connection.
const connBufferBytes = 64 << 10

// AuthEnabler sets the root password and enables authentication.
type AuthEnabler struct {
	password string
	listener *bufconn.Listener
	log      *zap.Logger
}

// AuthEnabler adds an in-process listener to c, and returns an AuthEnabler that uses it. Other
// clients wait until authentication is enabled, except at a shadow: that has its source's users
// until a client promotes it. It returns nil if no password is set. Call it before the member
// starts.
func (e *Environment) AuthEnabler(c *config.Member, options *server.Options) *AuthEnabler {
	if e == nil || e.password == "" {
		return nil
	}
	p := &AuthEnabler{e.password, bufconn.Listen(connBufferBytes), c.Logger}
	c.ClientListeners = append(c.ClientListeners, p.listener)
	options.ExpectsAuth = true
	options.HoldUntilAuth = len(c.Follow) == 0
	return p
}

// Run sets root's password and enables authentication. If authentication is already enabled, it
// changes nothing. Call it once the member has started; all members may do so concurrently. It
// retries until it succeeds or ctx is canceled.
func (p *AuthEnabler) Run(ctx context.Context) {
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
		if attempt&(attempt-1) == 0 { // at powers of two
			p.log.Warn("cannot confirm yet that the root password is set; with ETCD_ROOT_PASSWORD, "+
				"only a shadow serves clients before authentication is enabled", zap.Error(err))
		}
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
		}
	}
}

func (p *AuthEnabler) enableAuth(ctx context.Context, client *clientv3.Client) (done bool, err error) {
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
