package protocol

import (
	"context"
	"strings"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Login holds a user's credentials. Its connections share a token, as password checks are slow.
type Login struct {
	User, Password string
	token          atomic.Pointer[string]
	sem            chan struct{} // serializes Authenticate calls
}

// NewLogin returns a Login that has no token yet.
func NewLogin(user, password string) *Login {
	return &Login{User: user, Password: password, sem: make(chan struct{}, 1)}
}

func (l *Login) getToken(ctx context.Context, conn grpc.ClientConnInterface) (*string, error) {
	if token := l.token.Load(); token != nil {
		return token, nil
	}
	select {
	case l.sem <- struct{}{}:
		defer func() { <-l.sem }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if token := l.token.Load(); token != nil {
		return token, nil
	}
	resp, err := pb.NewAuthClient(conn).Authenticate(ctx,
		&pb.AuthenticateRequest{Name: l.User, Password: l.Password})
	if err != nil {
		return nil, err
	}
	l.token.Store(&resp.Token)
	return &resp.Token, nil
}

// authConn sends a token with each call.
type authConn struct {
	next  grpc.ClientConnInterface
	login *Login
}

func (c authConn) withToken(ctx context.Context) (context.Context, *string, error) {
	token, err := c.login.getToken(ctx, c.next)
	if err != nil {
		return nil, nil, err
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, *token), token, nil
}

// Invoke retries once if the token is invalid, as such a call had no effect.
func (c authConn) Invoke(ctx context.Context, method string, in, out any,
	options ...grpc.CallOption) error {
	for mayRetry := true; ; mayRetry = false {
		authCtx, token, err := c.withToken(ctx)
		if err != nil {
			return err
		}
		err = c.next.Invoke(authCtx, method, in, out, options...)
		if err == nil || !strings.Contains(err.Error(), rpctypes.ErrInvalidAuthToken.Error()) {
			return err
		}
		c.login.token.CompareAndSwap(token, nil)
		if !mayRetry {
			return err
		}
	}
}

// NewStream relies on other calls to refresh an expired token.
func (c authConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string,
	options ...grpc.CallOption) (grpc.ClientStream, error) {
	authCtx, _, err := c.withToken(ctx)
	if err != nil {
		return nil, err
	}
	return c.next.NewStream(authCtx, desc, method, options...)
}
