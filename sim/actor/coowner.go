package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// coowner is one of several users who put keys on the same leases. Each of them may read and write
// other keys. So whoever renews such a lease, ends it, or asks for its keys touches what is others'.
type coowner struct {
	*stranger
	values int
}

// The leases of coowners. Nobody else asks for these ids.
const (
	coownedFirst = 1 << 45
	coownedLast  = coownedFirst + 1
)

// coownedKeys are those that they put there. Many users may do something with one of them, and not with
// the others.
var coownedKeys = []string{"a/one", "a/other", "a/third"}

// addCoowners adds some to the runs that have users. The first of them may write all keys, as a rule.
func addCoowners(r *Actors) {
	if !r.Setup.Users {
		return
	}
	for i := range 3 {
		name := fmt.Sprintf("coowner %d", i)
		s := &stranger{Session: r.AddSession(name, client.SessionIDs+600+i), about: make(map[int64]*leases.Record),
			make: workload.New(r.Setup.Mix, r.World.Stream("requests "+name))}
		if i == 0 {
			r.ActAs(&s.Connection, name, client.StaffUser)
		} else {
			r.ActAs(&s.Connection, name, client.Guests...)
		}
		s.Calls.Who = s.Who
		(&coowner{stranger: s}).begin()
	}
}

func (o *coowner) begin() {
	o.Run.World.After(o.Calls.Chance.Duration(0, 3*time.Second), world.Client, func() {
		if !o.Run.Ended() && !o.Run.HistoryFull() {
			o.act()
		}
	})
}

func (o *coowner) act() {
	c := o.Calls.Chance
	if c.Permille(200) {
		o.Calls.Move()
		o.Client.At = o.Calls.At
	}
	id := c.Between(coownedFirst, coownedLast)
	switch c.Weighted([]int{3, 6, 3, 4, 2, 1}) {
	case 0:
		o.Grant(&pb.LeaseGrantRequest{ID: id, TTL: c.Between(10, 40)}, func(bool) {
			o.Abandon()
			o.begin()
		})
		return
	case 1:
		o.put(id)
		return
	case 2:
		o.RenewOnce(o.aboutLease(id), func(*leases.Answer) {})
	case 3:
		o.LookAt(o.aboutLease(id), c.Permille(800))
	case 4:
		o.Lease = o.aboutLease(id)
		o.Revoke(o.begin)
		return
	case 5:
		o.List()
	}
	o.begin()
}

// put puts a key on a lease, or takes it off whatever lease it was on.
func (o *coowner) put(lease int64) {
	c := o.Calls.Chance
	o.values++
	put := &pb.PutRequest{Key: []byte(coownedKeys[c.Intn(len(coownedKeys))]), Lease: lease,
		Value: fmt.Appendf(nil, "coowner %d.%d", o.Client.ID, o.values), PrevKv: c.Permille(150)}
	if c.Permille(100) {
		put.Lease = 0
	}
	var m proto.Message = put
	if c.Permille(500) {
		m = &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}}}
	}
	o.Ask("a", m, func(int, bool) { o.begin() })
}
