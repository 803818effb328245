package health

import (
	"math"
	"time"
)

// Cause is why a member is unhealthy. If several apply, the verdict has DiskFull, unless the leader
// is silent, or else the first of this list.
type Cause uint8

// The causes. Their numbers are sent to peers.
const (
	// Healthy is no cause.
	Healthy Cause = iota
	// NoQuorum means that the member has lost contact with the leader, or as leader with a quorum.
	NoQuorum
	// WALStalled means that a WAL write has been in flight for an election timeout, or is slow
	// just after a long stall.
	WALStalled
	// DiskFull means that the member takes no entries until it has disk space again, or, if it is
	// still joining, memory.
	DiskFull
	// Lagging means that the member applies committed entries too late.
	Lagging
	// ReadStalled means that a read of a value file has been in flight for an election timeout, or
	// that reads have kept a follower from catching up for ten.
	ReadStalled
)

type causeText struct{ name, description string }

var causes = [...]causeText{
	Healthy:     {"healthy", "the member is healthy"},
	NoQuorum:    {"no_quorum", "the member has lost contact with the leader or a quorum"},
	WALStalled:  {"wal_stalled", "a WAL write has been stalled for longer than the election timeout"},
	DiskFull:    {"disk_full", "the member is out of disk space, or of memory while it catches up"},
	Lagging:     {"lagging", "the member is too far behind the leader"},
	ReadStalled: {"read_stalled", "disk reads are stalled, or too slow to catch up a follower"},
}

// String returns the name of the cause, as in metric labels.
func (c Cause) String() string { return causes[c].name }

// Description returns a sentence for operators.
func (c Cause) Description() string { return causes[c].description }

// Verdict is a member's health as of its last tick. The zero value is healthy.
type Verdict struct {
	Cause Cause
	// Secondary is the cause that DiskFull has taken the place of, or Healthy. It omits NoQuorum if
	// the leader's distance explains it.
	Secondary Cause
	// Lag is the time since the member was last known to have applied all committed entries. A
	// healthy follower's is one or two heartbeat intervals.
	Lag time.Duration
	// Wait is how long a call that needs the cluster is expected to take here, or Forever. It is 0
	// if the member is healthy, or knows that no quorum would do better.
	Wait time.Duration
	// Stuck reports that Wait has been Forever for half a request timeout, while the leader saw a
	// better quorum, and that a call would wait at least as long. Then even a client without retries
	// is better off with an error.
	Stuck bool
	// SlowLink reports that round trips to the leader take over an election timeout, but finish in
	// time for a lease renewal.
	SlowLink bool
}

// Forever is the Wait of a member at which calls are expected to time out.
const Forever time.Duration = math.MaxInt64

// Has reports whether a cause applies, even beside a full disk. Lease renewals need no disk, so
// they go by it.
func (v Verdict) Has(c Cause) bool { return v.Cause == c || c != Healthy && v.Secondary == c }

// Redirects reports whether a call with this timeout is better off at another member. A timeout of
// 0 means none.
func (v Verdict) Redirects(timeout time.Duration) bool {
	return v.Wait == Forever || timeout > 0 && v.Wait > timeout/4*3
}
