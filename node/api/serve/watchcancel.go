package serve

import (
	"hash/crc32"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// clientv3 and python-etcd3 drop the reason for which a running watch is cancelled, unless that is
// a compaction. Their programs see no error, so this file ends the whole stream instead.

var (
	markReauthenticates = mark.Rare("a watch stream ends, so that its client logs in again")
	markAllDenied       = mark.Rare("a watch stream fails, as none of its watches may resume")
)

// authorizer returns the stream's watch.Options.Authorize. A watch that has really lost access is
// refused when it resumes, and clientv3 does report that. But clientv3 can deadlock if all its
// watches are refused in a row, so a stream that has nothing to resume fails with the reason.
func (w *watchJob) authorizer(c *Call) func(*statemachine.View, []byte, []byte, bool) error {
	a := c.runtime.Admitter.NewWatchAuthorizer(c.caller)
	if c.caller.ClientLibrary != call.GoLibrary {
		return a.Authorize
	}
	var ranWithoutAuth bool // then the client may have a password that it has not used yet
	return func(v *statemachine.View, key, end []byte, creating bool) error {
		err := a.Authorize(v, key, end, creating)
		if err == nil {
			on, _ := v.Auth()
			ranWithoutAuth = ranWithoutAuth || !on
			return nil
		}
		denied := func(key, end []byte) bool {
			return status.Code(a.Authorize(v, key, end, false)) == codes.PermissionDenied
		}
		switch {
		case creating && !(a.IdentityInvalid(v) && w.loginMayHelp(c)):
			return err
		case !creating && !ranWithoutAuth && w.stream.AllRanges(denied):
			markAllDenied.Hit()
			c.Drain(err)
		default:
			markReauthenticates.Hit()
			c.Drain(watch.ErrReauthenticate)
		}
		return watch.ErrReauthenticate
	}
}

// loginMayHelp reports whether a new watch should be retried on a new stream, as its identity has
// lapsed since the login. A client with a fixed token would retry for ever, so streams without
// watches are retried only briefly. Once is too few, as concurrent logins can get the same token.
func (w *watchJob) loginMayHelp(c *Call) bool {
	switch {
	case !c.caller.Retries: // only clientv3 logs in for each stream
		return false
	case w.stream.Watchers() > 0:
		return true
	case c.caller.Token == "":
		return false
	}
	digest := crc32.ChecksumIEEE([]byte(c.caller.Token))
	return c.runtime.sinceFirstRefusal(digest) < c.runtime.ElectionTimeout
}

// failInsteadOfCancel ends the stream where a step would cancel a watch that cannot continue, as
// for an unreadable value. clientv3 does not retry the code, and reports it to all of its watches.
func (w *watchJob) failInsteadOfCancel(c *Call) {
	library := c.caller.ClientLibrary
	for i := 0; library != call.OtherLibrary && i < len(w.out); i++ {
		if r := &w.out[i]; r.CancelReason != "" && (!r.Created || library == call.PythonLibrary) {
			w.endErr = status.Error(codes.Aborted, r.CancelReason)
			w.out = w.out[:i]
		}
	}
}
