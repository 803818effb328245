// Package recorder keeps a member's recent metrics, as operators often arrive after an incident:
// one point every ten seconds for an hour, about 40 KB. It serves `detcdctl top` and `detcdctl
// report` from them, and diagnoses problems. It also keeps the last turns of the event loop.
//
// Concurrency: any goroutine may call any method, once the member runs.
package recorder

import (
	"context"
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/detcd/detcd/internal/build"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/server/capacity"
	"github.com/detcd/detcd/netio/server/metrics"
	"github.com/detcd/detcd/netio/transport"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/health"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/port"
)

// Source holds a recorder's inputs.
type Source struct {
	*metrics.Member
	Metrics     *metrics.Metrics
	Config      *config.Member
	Flags       []string // as --name=value, and safe to share
	Descriptors *capacity.Descriptors
	Lines       *logging.Lines // the end of the server log
	Turns       *Turns
	// Events returns the member's recent events. It may be nil.
	Events func() []*inspectpb.Event
	// Starting reports whether the member has yet to join its cluster. Nil means that it has
	// joined.
	Starting func() bool
	// PeerRoundTrip sends a request to the member at a peer URL.
	PeerRoundTrip func(url string, r *http.Request) (*http.Response, error)
	// PeerTime reads the clock of the member at a peer URL.
	PeerTime func(ctx context.Context, url string) (_ time.Time, ok bool)
}

// Recorder records one member's metrics.
type Recorder struct {
	source Source

	// sampleMu is held while sampling, which may hang on a network file system.
	sampleMu  sync.Mutex
	diskUsage diskUsageCache // guarded by sampleMu

	peers peerCache

	mu      sync.Mutex
	points  [pointsPerHour]point // a ring
	next    int                  // index of the next point
	samples [2]sample            // of the newest points, newest first
	live    point                // the last point taken on demand
}

var _ call.Recorder = (*Recorder)(nil)

// New returns an empty recorder.
func New(source Source) *Recorder { return &Recorder{source: source} }

const (
	// Interval is the time between two points.
	Interval      = 10 * time.Second
	pointsPerHour = int(time.Hour / Interval)
	// minLiveInterval is the minimum time between points taken on demand, and minLiveWindow the
	// minimum window of their rates.
	minLiveInterval, minLiveWindow = time.Second, 5 * time.Second
	// recentWriteWindow is how long a write counts as recent.
	recentWriteWindow = 5 * time.Minute
)

// point holds the gauges at one instant, and the rates since the previous point.
type point struct {
	unixMillis int64 // Unix milliseconds; 0 if unset
	revision   int64
	values     [seriesCount]float32
}

// RecordPoint records a point. Call it once per Interval.
func (r *Recorder) RecordPoint() {
	r.sampleMu.Lock()
	current := r.takeSample()
	r.sampleMu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.points[r.next] = current.pointSince(&r.samples[0])
	r.next = (r.next + 1) % pointsPerHour
	r.samples[1], r.samples[0] = r.samples[0], current
}

// currentPoint takes a point on demand. It returns the newest one instead if that is recent, or
// another goroutine is sampling.
func (r *Recorder) currentPoint() point {
	switch last := r.newest(); {
	case last.unixMillis == 0:
		r.sampleMu.Lock()
	case time.Since(time.UnixMilli(last.unixMillis)).Abs() < minLiveInterval || !r.sampleMu.TryLock():
		return last
	}
	current := r.takeSample()
	r.sampleMu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	prev := &r.samples[0]
	if current.takenAt.Sub(prev.takenAt) < minLiveWindow && !r.samples[1].takenAt.IsZero() {
		prev = &r.samples[1]
	}
	r.live = current.pointSince(prev)
	return r.live
}

func (r *Recorder) newest() point {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last := r.points[(r.next+pointsPerHour-1)%pointsPerHour]; last.unixMillis > r.live.unixMillis {
		return last
	}
	return r.live
}

// recentPoints returns the points of the last d, oldest first, followed by a current one.
func (r *Recorder) recentPoints(d time.Duration) (points []point) {
	current := r.currentPoint()
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range pointsPerHour {
		if p := r.points[(r.next+i)%pointsPerHour]; p.unixMillis > current.unixMillis-d.Milliseconds() && p.unixMillis < current.unixMillis {
			points = append(points, p)
		}
	}
	return append(points, current)
}

// Activity implements call.Recorder.
func (r *Recorder) Activity(seconds int64) (a *inspectpb.ActivityResponse, recentRev int64) {
	points := r.recentPoints(time.Hour)
	current := points[len(points)-1]
	a = &inspectpb.ActivityResponse{Members: r.members(), Details: r.details()}
	d := r.newDiagnosis(points, a.GetMembers())
	d.includeNames = !d.starting
	a.Problems = d.problems()
	recentRev = points[0].revision
	for _, p := range points {
		if p.unixMillis <= current.unixMillis-recentWriteWindow.Milliseconds() {
			recentRev = p.revision
		}
	}
	if d.starting {
		recentRev = math.MaxInt64 - 1 // name no keys or users: the permissions may be outdated
	}
	for len(points) > 1 && seconds > 0 && points[0].unixMillis <= current.unixMillis-min(seconds, 3600)*1000 {
		points = points[1:]
	}
	a.UnixMs, a.Series = toSeries(points)
	return a, recentRev
}

// details describes this member. Peers fetch it too, so that one web UI covers all members.
func (r *Recorder) details() *inspectpb.MemberDetails {
	d := diagnosis{now: time.Now(), certExpiries: r.source.Certificates()}
	d.checkCertificates()
	var earliest int64
	for _, expiry := range d.certExpiries {
		if earliest == 0 || expiry.UnixMilli() < earliest {
			earliest = expiry.UnixMilli()
		}
	}
	status := r.source.Driver.Status()
	return &inspectpb.MemberDetails{
		Version: build.Version, Format: uint32(status.Format), History: status.HistoryID,
		CertificateExpiryUnixMs: earliest, CertificateProblems: d.found,
	}
}

// toSeries converts points to the format of a response.
func toSeries(points []point) (times []int64, result []*inspectpb.Series) {
	for _, p := range points {
		times = append(times, p.unixMillis)
	}
	for i := range series {
		s := &inspectpb.Series{Name: series[i].name, Values: make([]float64, len(points))}
		for j := range points {
			s.Values[j] = float64(points[j].values[i])
		}
		result = append(result, s)
	}
	return times, result
}

// members returns the cluster's members, as this member sees them.
func (r *Recorder) members() (members []*inspectpb.Peer) {
	progress := r.peerProgress()
	status := r.source.Driver.Status()
	links := map[port.MemberID]transport.PeerStatus{}
	for _, p := range r.source.Peers() {
		links[p.ID] = p
	}
	v := r.source.Driver.View()
	defer v.Release()
	for _, m := range v.Members() {
		id := port.MemberID(m.ID)
		peer := &inspectpb.Peer{
			Id:           m.ID,
			Name:         m.Name,
			Leader:       status.Leader == id,
			Learner:      m.Learner,
			Pending:      m.Pending,
			Reached:      id == status.ID || links[id].Active(),
			Match:        progress.matches[id],
			OtherCluster: links[id].OtherCluster,
		}
		if cause, known := progress.health[id]; known {
			peer.Health = cause.String()
		}
		members = append(members, peer)
	}
	return members
}

// turnTimeout bounds the wait for a turn, so that a busy member delays no diagnosis.
const turnTimeout = 200 * time.Millisecond

// peerProgress is what only the event loop knows of the peers.
type peerProgress struct {
	matches map[port.MemberID]uint64
	health  map[port.MemberID]health.Cause
}

// peerProgress returns empty maps if the event loop does not respond.
func (r *Recorder) peerProgress() peerProgress {
	result := make(chan peerProgress, 1)
	queued := r.source.Driver.Turn(func(m call.Replica) {
		if m, ok := m.(*node.Member); ok {
			result <- peerProgress{m.MatchIndexes(), m.PeerHealth()}
		}
	})
	if !queued {
		return peerProgress{}
	}
	select {
	case progress := <-result:
		return progress
	case <-time.After(turnTimeout):
		return peerProgress{}
	}
}

// noValue marks a missing value.
var noValue = math.NaN()
