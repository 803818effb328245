package shadow

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/follow"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// SourceReads are the linearizable reads of a shadow. Each takes three steps:
//
//  1. The source is asked for its revision, after the read began.
//  2. This cluster is asked whether it still follows. After a promotion the source's word is void,
//     and a frozen etcd goes on giving it.
//  3. The read waits until this member has that revision.
//
// Reads that wait together share a question. One is also asked now and then without any read, to
// tell how far behind the member is.
type SourceReads struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	views     *state.Views
	joining   startup
	linearize func(rank core.Rank, done func(*statemachine.View, error))

	waiting []sourceRead // oldest first
	// asked counts the questions; the last is under way if asking. The next is not before askAt,
	// unless a read waits and none has failed.
	asked   uint64
	asking  bool
	askAt   port.Instant
	at      int // the place of the endpoint to ask
	problem string
	// answers are those whose revisions this member lacks, oldest first, and head is the highest.
	answers []sourceAnswer
	head    int64
	// met is the last question whose answer this member has reached, and metAt when that was asked.
	met   uint64
	metAt port.Instant
	begun bool // metAt is set
}

// NewSourceReads returns the linearizable read path of a shadow. linearize reads in its own
// cluster.
func NewSourceReads(
	c *core.Env, ports *Ports, v *state.Views, j startup,
	linearize func(core.Rank, func(*statemachine.View, error)),
) *SourceReads {
	return &SourceReads{env: c, ports: ports, views: v, joining: j, linearize: linearize}
}

type sourceRead struct {
	question uint64 // the first whose answer will do
	since    port.Instant
	done     func(*statemachine.View, error)
}

type sourceAnswer struct {
	question uint64
	at       port.Instant
	revision int64
}

// answersMost bounds the answers of a member that lags. The newest then stands for those before it.
const answersMost = 256

// Add takes a read that has found this cluster to be a shadow.
func (r *SourceReads) Add(done func(*statemachine.View, error)) {
	if len(r.waiting) >= r.env.Config().MaxPendingRequests {
		r.env.Later(func() { done(nil, rpctypes.ErrGRPCRequestTooManyRequests) })
		return
	}
	r.waiting = append(r.waiting, sourceRead{r.asked + 1, r.env.Now(), done})
}

func (r *SourceReads) Tick(now port.Instant) {
	late := 0
	for late < len(r.waiting) && now.Sub(r.waiting[late].since) >= r.env.Config().RequestTimeout {
		late++
	}
	r.refuse(late, rpctypes.ErrGRPCTimeout)
}

func (r *SourceReads) Stop() { r.refuse(len(r.waiting), core.ErrStopped) }

// refuse answers the first n reads.
func (r *SourceReads) refuse(n int, err error) {
	for _, one := range r.waiting[:n] {
		r.env.Later(func() { one.done(nil, err) })
	}
	r.waiting = r.waiting[n:]
}

var markReadPromoted = mark.Rare("a read waits for the source while its shadow is promoted")

func (r *SourceReads) AfterApply(uint64) {
	if r.ports.Follow == nil && len(r.waiting) == 0 {
		return
	}
	if !r.begun {
		r.begun, r.metAt, r.askAt = true, r.env.Now(), r.env.Now()
	}
	switch f := r.env.Machine().Published().Following(); {
	case !f.Phase.Follows():
		markReadPromoted.HitIf(len(r.waiting) > 0)
		for _, one := range r.waiting {
			r.linearize(core.InternalRank, one.done)
		}
		r.waiting, r.answers = nil, nil
	case f.Stopped != "":
		r.refuse(len(r.waiting), status.Error(codes.FailedPrecondition, "detcd: this shadow has "+
			"stopped following; its data is stale, and it serves only serializable reads: "+f.Stopped))
	case r.ports.Follow != nil && !r.env.Stopping():
		r.serve()
		r.ask()
	}
}

// serve answers the reads whose revision has come.
func (r *SourceReads) serve() {
	for len(r.answers) > 0 && r.answers[0].revision <= r.env.Machine().Revision() {
		r.met, r.metAt, r.answers = r.answers[0].question, r.answers[0].at, r.answers[1:]
	}
	for len(r.waiting) > 0 && r.waiting[0].question <= r.met {
		done, v := r.waiting[0].done, r.views.AcquireView()
		r.waiting = r.waiting[1:]
		r.env.Later(func() { done(v, nil) })
	}
}

// ask asks the source, if that is due.
func (r *SourceReads) ask() {
	wanted := len(r.waiting) > 0 && r.waiting[len(r.waiting)-1].question > r.asked
	if r.asking || r.env.Now() < r.askAt && (!wanted || r.problem != "") {
		return
	}
	if !wanted && r.joining.Pending() {
		return // the state may be one from before a promotion, and the endpoints somebody else's
	}
	r.asked, r.asking = r.asked+1, true
	ports, had := r.ports.Follow, r.env.Machine().Revision()
	answer, endpoint := sourceAnswer{question: r.asked, at: r.env.Now()}, ports.Endpoints[r.at]
	ports.Source.Ask(endpoint, follow.HeadRequest(), func(m proto.Message, err error) {
		response, _ := m.(*pb.RangeResponse)
		if err == nil {
			err = follow.CheckHead(response.GetHeader(), r.env.Machine().Published().Following(), had)
		}
		if err != nil {
			r.at = (r.at + 1) % len(ports.Endpoints)
			r.asking, r.problem = false, endpoint+": "+err.Error()
			r.askAt = r.env.Now().Add(r.env.Config().Limits.FollowInterval / 10)
			return
		}
		answer.revision = response.GetHeader().GetRevision()
		r.head, r.problem = max(r.head, answer.revision), ""
		r.confirm(answer)
	})
}

// confirm counts an answer, once this member has all that its own cluster has done since.
func (r *SourceReads) confirm(answer sourceAnswer) {
	r.linearize(core.InternalRank, func(v *statemachine.View, err error) {
		if r.asking, r.askAt = false, r.env.Now(); err != nil {
			return
		}
		v.Release()
		r.askAt = r.env.Now().Add(r.env.Config().Limits.FollowInterval)
		r.env.RequestTurn()
		if len(r.answers) == answersMost {
			r.answers = slices.Delete(r.answers, answersMost-1, answersMost)
		}
		r.answers = append(r.answers, answer)
	})
}

func (r *SourceReads) Status() FollowStatus {
	if r.env.Machine().Phase() == statemachine.NoShadow {
		return FollowStatus{}
	}
	f := r.env.Machine().Following()
	s := FollowStatus{Phase: f.Phase, Stopped: f.Stopped != "", TermOffset: f.TermOffset}
	if f.Phase.Follows() && r.begun {
		s.SourceRevision, s.Problem = r.head, r.problem
		s.Behind = r.env.Clock().Now().Sub(r.metAt)
	}
	return s
}
