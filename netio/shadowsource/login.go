package shadowsource

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/password"
	"github.com/detcd/detcd/node/port"
)

// loginRetryInterval separates logins that are unlikely to help. Each costs the source a
// deliberately slow password hash.
const loginRetryInterval = 3 * time.Second

// authenticator caches the token of one endpoint, as an etcd member loses its tokens when it
// restarts.
type authenticator struct {
	user, passwordFile string
	// lock guards last, and is held during a login, so that concurrent calls share it.
	lock chan struct{}
	last *session // nil before the first login
	// others are the remaining endpoints, and next is the one that a learner's login tries first.
	others []*endpoint
	next   int
}

// session is the result of a login.
type session struct {
	createdAt time.Time
	token     string // empty if the source's authentication was disabled
	// deniedErr is set if the source rejected password.
	deniedErr error
	password  string
}

func newAuthenticator(user, passwordFile string) *authenticator {
	return &authenticator{user: user, passwordFile: passwordFile, lock: make(chan struct{}, 1)}
}

// callWithToken runs do with the token. If that is rejected, the call had no effect, and is retried
// once with a new token.
func (a *authenticator) callWithToken(ctx context.Context, conn *grpc.ClientConn, do callFunc) error {
	if a.user == "" {
		err := do(ctx, conn)
		if matchesMessage(err, rpctypes.ErrGRPCUserEmpty) {
			return fmt.Errorf("the source requires a user; set --follow-user and "+
				"--follow-password-file: %w", err)
		}
		return err
	}
	var refused *session
	for {
		s, err := a.session(ctx, conn, refused)
		if err != nil {
			return err
		}
		callCtx := ctx
		if s.token != "" {
			callCtx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, s.token)
		}
		if err = do(callCtx, conn); refused != nil || !s.needsNewToken(err) {
			return err
		}
		refused = s
	}
}

// needsNewToken reports whether a new token may fix err.
func (s *session) needsNewToken(err error) bool {
	if !isAuthError(err) || errors.As(err, new(partialRevisionError)) {
		return false
	}
	// Without a token, these errors concern the certificate's name. etcd 3.4 also returns them for
	// a watch with an old token.
	ambiguous := matchesMessage(err, rpctypes.ErrGRPCPermissionDenied, rpctypes.ErrGRPCUserNotFound)
	return !ambiguous || s.token == "" || time.Since(s.createdAt) > loginRetryInterval
}

// isAuthError reports whether err concerns the caller's identity.
func isAuthError(err error) bool {
	return matchesMessage(err, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCAuthOldRevision,
		rpctypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCPermissionDenied, rpctypes.ErrGRPCUserNotFound)
}

// session returns the cached session, or logs in if that is unusable.
func (a *authenticator) session(ctx context.Context, conn *grpc.ClientConn, refused *session) (
	*session, error) {
	select {
	case a.lock <- struct{}{}:
		defer func() { <-a.lock }()
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	last := a.last
	if last != nil && last != refused && last.deniedErr == nil {
		return last, nil
	}
	password, err := readPassword(a.passwordFile)
	if err != nil {
		return nil, err
	}
	if last != nil && last.deniedErr != nil && last.password == password &&
		time.Since(last.createdAt) < loginRetryInterval {
		return nil, last.deniedErr
	}
	ctx, cancel := context.WithTimeout(ctx, port.SourceTimeout) // a watch's ctx has no deadline
	defer cancel()
	request := &pb.AuthenticateRequest{Name: a.user, Password: password}
	r, err := a.authenticate(requireLeader(ctx), conn, request)
	s := &session{createdAt: time.Now(), token: r.GetToken()}
	switch {
	case matchesMessage(err, rpctypes.ErrGRPCAuthFailed):
		s.password = password
		s.deniedErr = fmt.Errorf("can't log in; check --follow-user and --follow-password-file: %w", err)
	case err != nil && !matchesMessage(err, rpctypes.ErrGRPCAuthNotEnabled):
		return nil, err
	}
	a.last = s
	return s, s.deniedErr
}

// authenticate logs in at another member if this one is a learner. A learner rejects logins, but
// requires a token for Status. The others are tried round-robin, so one that hangs does not block
// every attempt.
func (a *authenticator) authenticate(ctx context.Context, conn *grpc.ClientConn,
	request *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	r, err := pb.NewAuthClient(conn).Authenticate(ctx, request)
	if !matchesMessage(err, rpctypes.ErrGRPCNotSupportedForLearner) {
		return r, err
	}
	for range a.others {
		conn, err = a.others[a.next].connection()
		if err != nil {
			return nil, err
		}
		a.next = (a.next + 1) % len(a.others)
		r, err = pb.NewAuthClient(conn).Authenticate(ctx, request)
		if err == nil || ctx.Err() != nil ||
			matchesMessage(err, rpctypes.ErrGRPCAuthFailed, rpctypes.ErrGRPCAuthNotEnabled) {
			break
		}
	}
	return r, err
}

// readPassword returns the password in a file.
func readPassword(file string) (word string, err error) {
	f, err := os.Open(file)
	if err == nil {
		defer f.Close()
		word, err = password.Read(f)
	}
	if err != nil {
		// Omit the path, which may be the password itself by mistake.
		if pathErr, ok := err.(*os.PathError); ok {
			err = pathErr.Err
		}
		return "", fmt.Errorf("can't read --follow-password-file: %w", err)
	}
	if word == "" {
		return "", fmt.Errorf("--follow-password-file %s is empty", file)
	}
	return word, nil
}

// matchesMessage compares only error messages: codes differ between calls and versions, and a watch
// has none.
func matchesMessage(err error, targets ...error) bool {
	for _, target := range targets {
		if err != nil && strings.HasSuffix(err.Error(), status.Convert(target).Message()) {
			return true
		}
	}
	return false
}
