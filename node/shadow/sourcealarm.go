package shadow

import (
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

const (
	// maxThawDelay bounds the wait for hashes, so that a hung member cannot keep the source frozen.
	maxThawDelay = 30 * time.Second
	// rehashPolls is the pause between the hashes of a corrupt source, in units of
	// Options.PollInterval.
	rehashPolls = 10
)

var errSourceCorrupt = errors.New("the source's CORRUPT alarm stays, as no majority of its " +
	"members has the same hash: repair the source, and then disarm the alarm with etcdctl")

// thawCheck distinguishes a freeze from the source's own alarm. etcd raises the identical alarm if
// no majority of its members has the same hash, so the check repeats that comparison. The shadow's
// hash takes no part: a shadow that has diverged must still thaw its source.
type thawCheck struct {
	// hashes has the last hash of each member that has sent one. It outlasts a failed request, so
	// stopping a corrupt member does not clear the alarm.
	hashes map[uint64]memberHash
	// pending counts the requests in flight.
	pending            int
	giveUpAt, rehashAt port.Instant
}

// memberHash is equal on all intact members of a frozen source.
type memberHash struct {
	revision int64
	hash     uint32
}

// largestGroup returns the highest number of members with the same hash.
func (c *thawCheck) largestGroup() (size int) {
	counts := map[memberHash]int{}
	for _, h := range c.hashes { // a maximum is independent of map order
		counts[h]++
		size = max(size, counts[h])
	}
	return size
}

var markAlarmKept = mark.Staged("a shadow keeps the alarm of a source whose members disagree")

// clearFreeze clears the alarm, unless the source is known to be corrupt. A member without a hash
// counts as agreeing. Each round of a thaw calls it.
func (l *Leader) clearFreeze(endpoint string, step uint64, done func(error)) {
	members := len(l.state().Source.Members)
	if members <= 1 {
		l.setAlarm(endpoint, step, pb.AlarmRequest_DEACTIVATE, done)
		return
	}
	if l.thawCheck == nil {
		l.thawCheck = &thawCheck{
			hashes:   map[uint64]memberHash{},
			giveUpAt: l.Now().Add(maxThawDelay),
		}
		l.fetchFrozenHashes(endpoint, l.thawCheck)
	}
	c := l.thawCheck
	agreeing := c.largestGroup()
	unknown := members - len(c.hashes)
	switch {
	case agreeing+unknown <= members/2:
		markAlarmKept.Hit()
		if c.pending == 0 && l.Now() >= c.rehashAt {
			l.fetchFrozenHashes(endpoint, c)
		}
		done(errSourceCorrupt)
	case agreeing <= members/2 && c.pending > 0 && l.Now() < c.giveUpAt:
		done(errRetry)
	default:
		l.setAlarm(endpoint, step, pb.AlarmRequest_DEACTIVATE, done)
	}
}

// fetchFrozenHashes queries all members at once, as there are no writes to delay. It queries none
// unless the source refuses writes, because the hashes would not be comparable.
func (l *Leader) fetchFrozenHashes(endpoint string, c *thawCheck) {
	finish := func(error) {
		c.pending--
		c.rehashAt = l.Now().Add(rehashPolls * l.PollInterval)
	}
	c.pending++
	l.checkFrozen(endpoint, finish, func(frozen bool, _ int64) {
		for _, m := range l.state().Source.Members {
			if !frozen || m.Endpoint == "" {
				continue
			}
			record := func(r *pb.HashKVResponse) {
				c.hashes[m.ID] = memberHash{r.GetHeader().GetRevision(), r.GetHash()}
				finish(nil)
			}
			c.pending++
			// HashKV is a local read, so a linearizable one precedes it.
			callOrFail(l.client, m.Endpoint, HeadRequest(), finish, func(*pb.RangeResponse) {
				callOrFail(l.client, m.Endpoint, &pb.HashKVRequest{}, finish, record)
			})
		}
		finish(nil)
	})
}
