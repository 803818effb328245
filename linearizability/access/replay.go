package access

import (
	"cmp"
	"slices"
	"sort"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/watches"
)

// decision is a member's authorization verdict: the caller may make all the requests, or may not
// make one of them. Some state in [from, to] must match it. State n follows the log's first n
// requests.
type decision struct {
	from, to  int
	caller    model.Caller
	running   bool // it is about a watch or observer that has begun: see model.State.StreamCaller
	requests  []proto.Message
	err       error // nil if allowed
	violation func() *observed.Violation
	// login is set if the decision cancels a running watch.
	login *streamLogin
}

// streamLogin tells whether a member has accepted a watch stream's token. It ignores the token
// while authentication is disabled in its state, which may lag. If the token is already invalid
// when it first checks it, the stream has no login that could outlast the token.
type streamLogin struct {
	// granted has the stream's responses that need a valid identity while authentication is enabled.
	granted []grant
}

// grant is a response that was authorized against some state in [from, to].
type grant struct{ from, to int }

// accepted reports whether the member must have accepted the token by the last of the states.
// authEnabled has an element for each state.
func (l *streamLogin) accepted(authEnabled []bool) bool {
	return slices.ContainsFunc(l.granted, func(g grant) bool {
		return g.to < len(authEnabled) && !slices.Contains(authEnabled[g.from:g.to+1], false)
	})
}

// replay checks all decisions in one pass over the log.
type replay struct {
	committedLog *observed.CommittedLog
	pending      []*decision
	authEnabled  []bool // by state
	logins       map[*watches.Stream]*streamLogin
}

func newReplay(t *observed.CommittedLog) *replay {
	return &replay{committedLog: t, logins: map[*watches.Stream]*streamLogin{}}
}

// loginOf returns the login that a stream's watches share. A nil stream is a separate one.
func (r *replay) loginOf(s *watches.Stream) *streamLogin {
	if s == nil || r.logins[s] == nil {
		r.logins[s] = new(streamLogin)
	}
	return r.logins[s]
}

func (r *replay) add(d *decision) { r.pending = append(r.pending, d) }

// stateAfter returns the state after an entry.
func (r *replay) stateAfter(index uint64) int {
	log := r.committedLog.Log()
	return sort.Search(len(log), func(i int) bool { return log[i].Index > index })
}

func (r *replay) run() *observed.Violation {
	slices.SortStableFunc(r.pending, func(a, b *decision) int { return cmp.Compare(a.from, b.from) })
	var active []*decision
	state, log, revision := model.New(), r.committedLog.Log(), uint64(0)
	for n := 0; ; n++ {
		enabled, current := state.AuthStatus()
		r.authEnabled = append(r.authEnabled, enabled)
		changed := current != revision || n > 0 && enabled != r.authEnabled[n-1]
		revision = current
		firstNew := len(active)
		for len(r.pending) > 0 && r.pending[0].from <= n {
			active = append(active, r.pending[0])
			r.pending = r.pending[1:]
		}
		unmatched := active[:0]
		for i, d := range active {
			// A caller's identity depends only on the auth state.
			if (changed || i >= firstNew || !isIdentityError(d.err)) && d.matches(state, r.authEnabled) {
				continue
			}
			if d.to <= n {
				return d.violation()
			}
			unmatched = append(unmatched, d)
		}
		active = unmatched
		if n == len(log) {
			return nil
		}
		_, _ = log[n].Apply(state) // a failed request changes nothing
	}
}

// matches reports whether state s leads to the same decision. authEnabled has an element for each
// state up to s.
func (d *decision) matches(s *model.State, authEnabled []bool) bool {
	caller := d.caller
	mayLackLogin := isIdentityError(d.err) && d.login != nil && !d.login.accepted(authEnabled)
	if d.running && !mayLackLogin {
		caller = s.StreamCaller(caller)
	}
	if isIdentityError(d.err) { // members check the token before the request
		err := s.Authenticate(caller)
		return isIdentityError(err) && (caller.User != "" || sameError(d.err, err))
	}
	for _, m := range d.requests {
		err := s.Authorize(caller, m)
		switch {
		case d.err == nil && err != nil:
			return false
		case d.err != nil && sameError(d.err, err):
			return true
		}
	}
	return d.err == nil
}
