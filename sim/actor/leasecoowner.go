package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/workload"
)

// leaseCoOwner is one of several users with different permissions that attach keys to the same
// leases. Renewing, revoking or listing such a lease thus touches other users' keys.
type leaseCoOwner struct {
	*leaseProber
	valueCount int
}

// The ids of the shared leases. No other actor requests them.
const (
	firstSharedLease = 1 << 45
	lastSharedLease  = firstSharedLease + 1
)

// sharedLeaseKeys are attached to the shared leases. Many users have permissions for only one of
// them.
var sharedLeaseKeys = []string{"a/one", "a/other", "a/third"}

// addLeaseCoOwners adds three to runs with users. The first can usually write all keys.
func addLeaseCoOwners(a *Actors) {
	if !a.Setup.Users {
		return
	}
	for i := range 3 {
		name := fmt.Sprintf("coowner %d", i)
		prober := &leaseProber{Session: a.AddSession(name, client.SessionIDs+600+i), records: make(map[int64]*leases.Record),
			workload: workload.New(a.Setup.Mix, a.World.Stream("requests "+name))}
		if i == 0 {
			a.ActAs(&prober.Connection, name, client.StaffUser)
		} else {
			a.ActAs(&prober.Connection, name, client.Guests...)
		}
		prober.Calls.Who = prober.Who
		(&leaseCoOwner{leaseProber: prober}).start()
	}
}

func (o *leaseCoOwner) start() {
	o.Run.Pause(o.Calls.Rand.Duration(0, 3*time.Second), func() {
		if !o.Run.Ended() && !o.Run.HistoryFull() {
			o.act()
		}
	})
}

func (o *leaseCoOwner) act() {
	c := o.Calls.Rand
	if c.Permille(200) {
		o.Calls.SwitchEndpoint()
		o.Client.At = o.Calls.At
	}
	id := c.Between(firstSharedLease, lastSharedLease)
	switch c.Weighted([]int{3, 6, 3, 4, 2, 1}) {
	case 0:
		o.Grant(&pb.LeaseGrantRequest{ID: id, TTL: c.Between(10, 40)}, func(bool) {
			o.Abandon()
			o.start()
		})
		return
	case 1:
		o.put(id)
		return
	case 2:
		o.RenewOnce(o.recordFor(id), func(*leases.TTLCall) {})
	case 3:
		o.TimeToLiveOf(o.recordFor(id), c.Permille(800))
	case 4:
		o.Lease = o.recordFor(id)
		o.Revoke(o.start)
		return
	case 5:
		o.List()
	}
	o.start()
}

// put attaches a key to a lease, or detaches it.
func (o *leaseCoOwner) put(lease int64) {
	c := o.Calls.Rand
	o.valueCount++
	put := &pb.PutRequest{Key: []byte(sharedLeaseKeys[c.Intn(len(sharedLeaseKeys))]), Lease: lease,
		Value: fmt.Appendf(nil, "coowner %d.%d", o.Client.ID, o.valueCount), PrevKv: c.Permille(150)}
	if c.Permille(100) {
		put.Lease = 0
	}
	var m proto.Message = put
	if c.Permille(500) {
		m = &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}}}
	}
	o.Ask(m, func(int, bool) { o.start() })
}
