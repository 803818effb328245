package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/request"
)

// A flood at a member: an urgent request is applied with the next write, and another client's put
// soon after it.
func TestMember_AFloodWaitsForItself(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, at := range []port.MemberID{1, 2} {
		t.Run(fmt.Sprint("at member ", at), func(t *testing.T) {
			c := newCluster(t, 3, func(c *core.Config) { c.Limits.ProposedBytes, c.MaxBatchBytes = 256<<10, 64<<10 })
			c.elect(1)
			s := c.testMember(at)
			flood := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("flood"), Value: make([]byte, 16<<10)}}
			applied, refused := 0, 0
			s.turn(func() {
				for range 2000 {
					s.member.Propose(core.Priority{Client: "10.0.0.5"}, flood, func(_ core.Applied, err error) {
						if err == nil {
							applied++
						} else {
							refused++
						}
					})
				}
			})
			c.run(10 * time.Millisecond)
			before := applied
			var put, alarms outcome[core.Applied]
			s.turn(func() {
				s.member.Propose(core.Priority{Client: "10.0.0.6"}, putValue("other", "v"), put.is(c))
				s.member.Propose(core.Priority{Client: "10.0.0.5", Urgent: true}, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{}}, alarms.is(c))
			})
			c.until("the alarms are listed", alarms.come)
			if n := applied - before; n > 32 {
				t.Errorf("to list alarms waits for %d puts of 16 KiB", n)
			}
			c.until("the other one's put is applied", put.come)
			if n := applied - before; n > 32 {
				t.Errorf("another client's put waits for %d puts of 16 KiB", n)
			}
			if put.err != nil || alarms.err != nil {
				t.Error(put.err, alarms.err)
			}
			c.until("the flood is over", func() bool { return applied+refused == 2000 })
			if refused > 0 {
				t.Errorf("%d were refused", refused)
			}
		})
	}
}

func TestStatus_TellsWhoWaits(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.MaxPendingRequests = 100 })
	l := c.elect(1)
	c.lose = func(from, _ port.MemberID, payload []byte) bool { return from == 1 && isAppend(payload) }
	refused := 0
	ask := func(client string, times int) {
		l.turn(func() {
			for range times {
				l.member.Propose(core.Priority{Client: client}, put("a", 0), func(_ core.Applied, err error) {
					if errors.Is(err, rpctypes.ErrGRPCRequestTooManyRequests) {
						refused++
					}
				})
			}
		})
	}
	ask("10.0.0.5", 90)
	ask("10.0.0.6", 3)
	c.run(500 * time.Millisecond)
	told := l.member.Status().Waiting
	if len(told) != 1 || refused != 10 {
		t.Fatalf("%d were refused, and told of is %+v", refused, told)
	}
	w := told[0]
	if w.Client != "10.0.0.5" || w.Requests != 80 || w.Refused != 10 || w.For != request.ForCapacity || w.Oldest < 300*time.Millisecond || w.Oldest > 500*time.Millisecond {
		t.Errorf("told of is %+v", w)
	}
	if text := w.String(); !strings.HasPrefix(text, "80 requests from 10.0.0.5 are queued, the oldest for 0.") || !strings.HasSuffix(text, " s, and 10 were rejected because the queue was full") {
		t.Errorf("in words: %s", text)
	}
	c.lose = nil
	c.until("nobody waits", func() bool { return l.member.Status().Waiting == nil })
}
