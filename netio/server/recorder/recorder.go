// Package recorder notes how a member does: a point each ten seconds, for an hour, as people come
// after the trouble. It takes the numbers that /metrics shows, and some 40 KB. From these it answers
// `detcdctl top` and `detcdctl report`, and says what is wrong. It also keeps the last turns of the
// event loop.
//
// Concurrency: any goroutine may call any method, once the member runs.
package recorder

import (
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/server/capacity"
	"github.com/detcd/detcd/netio/server/metrics"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/port"
)

// Source is what a recorder reads.
type Source struct {
	*metrics.Member
	Metrics     *metrics.Metrics
	Config      *config.Member
	Descriptors *capacity.Descriptors
	Lines       *logging.Lines // the last ones of the log
	Turns       *Turns
	// Starting reports whether the member has yet to join its cluster. Nil means that it has joined.
	Starting func() bool
	// AskForPage sends a request to the member at a peer URL.
	AskForPage func(url string, r *http.Request) (*http.Response, error)
}

// Recorder is that of one member.
type Recorder struct {
	of Source

	// reading is held while the numbers are read. That may hang, as a network's file system does.
	reading sync.Mutex
	files   filesSize // belongs to who reads

	others others

	mu     sync.Mutex
	points [hourPoints]point // a ring
	next   int               // where the next point goes
	noted  [2]numbers        // behind the newest points, the newest first
	live   point             // the last one that was made for a question
}

var _ call.Recorder = (*Recorder)(nil)

// New returns a recorder without any point.
func New(of Source) *Recorder { return &Recorder{of: of} }

const (
	// Interval is the time between two points.
	Interval   = 10 * time.Second
	hourPoints = int(time.Hour / Interval)
	// livePause is the least time between two points that are made for questions, and liveSpan the
	// least time that the rates of such a point are about.
	livePause, liveSpan = time.Second, 5 * time.Second
	// recentWrites is how long a write counts as recent.
	recentWrites = 5 * time.Minute
)

// point is what there is to say of a moment, and of the time since the point before.
type point struct {
	at       int64 // milliseconds since 1970; 0: there is none
	revision int64
	values   [seriesCount]float32
}

// Note notes a point. It is called in each Interval.
func (r *Recorder) Note() {
	r.reading.Lock()
	now := r.read()
	r.reading.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.points[r.next] = now.since(&r.noted[0])
	r.next = (r.next + 1) % hourPoints
	r.noted[1], r.noted[0] = r.noted[0], now
}

// fresh is a point of now. Where somebody else reads the numbers, it is the newest that there is.
func (r *Recorder) fresh() point {
	switch last := r.newest(); {
	case last.at == 0:
		r.reading.Lock()
	case time.Since(time.UnixMilli(last.at)).Abs() < livePause || !r.reading.TryLock():
		return last
	}
	now := r.read()
	r.reading.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	before := &r.noted[0]
	if now.at.Sub(before.at) < liveSpan && !r.noted[1].at.IsZero() {
		before = &r.noted[1]
	}
	r.live = now.since(before)
	return r.live
}

func (r *Recorder) newest() point {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last := r.points[(r.next+hourPoints-1)%hourPoints]; last.at > r.live.at {
		return last
	}
	return r.live
}

// lately returns the points of the last time, the oldest first, and one of now.
func (r *Recorder) lately(d time.Duration) (all []point) {
	now := r.fresh()
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range hourPoints {
		if p := r.points[(r.next+i)%hourPoints]; p.at > now.at-d.Milliseconds() && p.at < now.at {
			all = append(all, p)
		}
	}
	return append(all, now)
}

// Activity implements call.Recorder.
func (r *Recorder) Activity(seconds int64) (a *inspectpb.ActivityResponse, recent int64) {
	hour := r.lately(time.Hour)
	now := hour[len(hour)-1]
	a = &inspectpb.ActivityResponse{Members: r.members()}
	c := r.condition(hour, a.GetMembers())
	c.names = !c.starting
	a.Problems = c.problems()
	recent = hour[0].revision
	for _, p := range hour {
		if p.at <= now.at-recentWrites.Milliseconds() {
			recent = p.revision
		}
	}
	if c.starting {
		recent = math.MaxInt64 - 1 // name no keys or users: the permissions may be outdated
	}
	for len(hour) > 1 && seconds > 0 && hour[0].at <= now.at-min(seconds, 3600)*1000 {
		hour = hour[1:]
	}
	a.UnixMs, a.Series = seriesOf(hour)
	return a, recent
}

// seriesOf has points in the form of an answer.
func seriesOf(points []point) (times []int64, all []*inspectpb.Series) {
	for _, p := range points {
		times = append(times, p.at)
	}
	for i := range series {
		s := &inspectpb.Series{Name: series[i].name, Values: make([]float64, len(points))}
		for j := range points {
			s.Values[j] = float64(points[j].values[i])
		}
		all = append(all, s)
	}
	return times, all
}

// members are the cluster's, as this one sees them.
func (r *Recorder) members() (all []*inspectpb.Peer) {
	now, matches := r.of.Driver.Status(), r.matches()
	reached := map[port.MemberID]bool{now.ID: true}
	for _, p := range r.of.Peers() {
		reached[p.ID] = p.Active()
	}
	v := r.of.Driver.View()
	defer v.Release()
	for _, m := range v.Members() {
		id := port.MemberID(m.ID)
		all = append(all, &inspectpb.Peer{
			Id:      m.ID,
			Name:    m.Name,
			Leader:  now.Leader == id,
			Learner: m.Learner,
			Pending: m.Pending,
			Reached: reached[id],
			Match:   matches[id],
		})
	}
	return all
}

// matchesPatience is how long a member may take for a turn. A busy one is no reason to wait.
const matchesPatience = 200 * time.Millisecond

// matches is what the member says of how far others are.
func (r *Recorder) matches() map[port.MemberID]uint64 {
	told := make(chan map[port.MemberID]uint64, 1)
	asked := r.of.Driver.Turn(func(m call.Replica) {
		if m, ok := m.(*node.Member); ok {
			told <- m.Matches()
		}
	})
	if !asked {
		return nil
	}
	select {
	case all := <-told:
		return all
	case <-time.After(matchesPatience):
		return nil
	}
}

// none stands for a number that there is not.
var none = math.NaN()
