// Package searchtest generates the histories of a correct cluster. Its responses come from package
// model, which shares only the rules of a put and a compare with package search.
package searchtest

import (
	"fmt"
	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/search"
)

// Lease is the id of the only lease. It is granted again when it expires.
const Lease = 7

// Config describes a history.
type Config struct {
	Operations, Clients, Keys int
	// Unknown is the share of calls without a response. Half of them take effect.
	Unknown float64
	// Foreign is the chance of a write outside the history, before each operation.
	Foreign float64
	// Watch adds a watcher of all keys.
	Watch bool
	// Exotic adds leases, repeated values, nested transactions, and the options of each request.
	// Without it, the requests are gets, lists, puts, deletes and Kubernetes' compare-and-swap.
	Exotic bool
}

// Cluster is a correct cluster and its clients.
type Cluster struct {
	Config
	History search.History
	// Applied are the indexes of the operations that took effect, in order.
	Applied []int

	rand  *rand.Rand
	state *model.State
	// modified has the mod revision that a client saw last, by key.
	modified map[string]int64
}

// NewState returns an empty store with the lease.
func NewState() *model.State {
	s := model.New()
	Expire(s)
	return s
}

// Expire deletes the lease's keys.
func Expire(s *model.State) {
	_, _ = s.LeaseRevoke(&pb.LeaseRevokeRequest{ID: Lease}) // fails in a new store
	_, _ = s.LeaseGrant(&pb.LeaseGrantRequest{ID: Lease, TTL: 1})
}

// Apply executes a request.
func Apply(s *model.State, request proto.Message) (proto.Message, error) {
	in := new(pb.InternalRaftRequest)
	in.Range, _ = request.(*pb.RangeRequest)
	in.Put, _ = request.(*pb.PutRequest)
	in.DeleteRange, _ = request.(*pb.DeleteRangeRequest)
	in.Txn, _ = request.(*pb.TxnRequest)
	return s.Apply(in)
}

// Generate returns a cluster after a random history. At each tick of its clock, one client sends a
// request, has it executed, or receives the response.
func Generate(seed uint64, config Config) *Cluster {
	c := &Cluster{Config: config, rand: rand.New(rand.NewPCG(seed, 0)), state: NewState(),
		modified: map[string]int64{}}
	type client struct {
		name             string
		stage, operation int
	}
	clients := make([]client, c.Clients)
	for i := range clients {
		clients[i].name = fmt.Sprint("client ", i)
	}
	operations := make([]search.Operation, 0, c.Operations)
	written := map[int64]int64{} // the time of each revision
	for now, done := int64(1), 0; done < c.Operations; now++ {
		cl := &clients[c.rand.IntN(len(clients))]
		switch {
		case cl.stage == 0 && len(operations) == c.Operations:
			continue
		case cl.stage == 0:
			cl.operation = len(operations)
			operations = append(operations,
				search.Operation{Client: cl.name, Call: now, Request: c.request(cl.operation)})
		case cl.stage == 1:
			before := c.state.Revision()
			c.execute(&operations[cl.operation], cl.operation)
			for r := before + 1; c.Watch && r <= c.state.Revision(); r++ {
				written[r] = now
			}
		default:
			operations[cl.operation].Return = now
			done++
		}
		cl.stage = (cl.stage + 1) % 3
	}
	c.History.Operations = operations
	if c.Watch {
		c.watch(written)
	}
	c.state = nil
	return c
}

func (c *Cluster) chance(p float64) bool { return c.rand.Float64() < p }

func (c *Cluster) execute(o *search.Operation, index int) {
	if c.chance(c.Foreign) {
		c.state.SkipTo(c.state.Revision() + 1)
	}
	if c.Exotic && c.chance(0.1) {
		Expire(c.state)
	}
	unknown := c.chance(c.Unknown)
	if unknown && c.chance(0.5) {
		return
	}
	response, err := Apply(c.state, o.Request)
	if err != nil {
		return
	}
	c.Applied = append(c.Applied, index)
	if !unknown {
		o.Response = response
	}
	if got, isRange := response.(*pb.RangeResponse); isRange {
		for _, kv := range got.Kvs {
			c.modified[string(kv.Key)] = kv.ModRevision
		}
	}
}

// watch adds a watcher that receives each revision soon after its write.
func (c *Cluster) watch(written map[int64]int64) {
	w := search.Watch{Client: "watcher", Request: &pb.WatchCreateRequest{Key: []byte("k"),
		RangeEnd: []byte("l"), StartRevision: 1, PrevKv: true}}
	delay := c.rand.Int64N(int64(3 * c.Clients))
	var last *mvccpb.KeyValue
	for _, e := range c.state.Events() {
		if e.Kv.ModRevision != last.GetModRevision() {
			w.Deliveries = append(w.Deliveries, search.Delivery{
				At: written[e.Kv.ModRevision] + delay, Response: new(pb.WatchResponse)})
		}
		response := w.Deliveries[len(w.Deliveries)-1].Response
		response.Events = append(response.Events, e)
		last = e.Kv
	}
	c.History.Watches = []search.Watch{w}
}

func (c *Cluster) key() []byte { return fmt.Appendf(nil, "k%d", c.rand.IntN(c.Keys)) }

func (c *Cluster) request(index int) proto.Message {
	value := fmt.Appendf(nil, "v%d", index)
	if c.Exotic && c.chance(0.6) {
		return c.exotic(value, 2)
	}
	key := c.key()
	get := &pb.RangeRequest{Key: key}
	put := &pb.PutRequest{Key: key, Value: value}
	remove := &pb.DeleteRangeRequest{Key: key}
	swap := func(write proto.Message) proto.Message {
		return &pb.TxnRequest{Success: Ops(write), Failure: Ops(get),
			Compare: ModIs(key, c.modified[string(key)])}
	}
	switch n := c.rand.IntN(100); {
	case n < 35:
		return get
	case n < 40:
		return &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	case n < 65:
		return put
	case n < 75:
		return remove
	case n < 95:
		return swap(put)
	}
	return swap(remove)
}

// exotic returns a request with random options, and transactions to a depth.
func (c *Cluster) exotic(value []byte, depth int) proto.Message {
	key := c.key()
	var end []byte
	if c.chance(0.4) {
		end = []byte("l")
	}
	if c.chance(0.3) {
		value = []byte("v")
	}
	oneOrNone := func(p float64, n int64) int64 {
		if c.chance(p) {
			return n
		}
		return 0
	}
	recent := max(1, c.state.Revision()-c.rand.Int64N(3))
	switch c.rand.IntN(3 + depth) {
	case 0:
		return &pb.RangeRequest{Key: key, RangeEnd: end, Limit: oneOrNone(0.3, 1),
			KeysOnly: c.chance(0.2), CountOnly: c.chance(0.2), Serializable: c.chance(0.2),
			Revision: oneOrNone(0.2, recent), MinModRevision: oneOrNone(0.2, recent),
			SortOrder: pb.RangeRequest_SortOrder(c.rand.IntN(3))}
	case 1:
		return &pb.PutRequest{Key: key, Value: value, PrevKv: c.chance(0.3),
			Lease: oneOrNone(0.3, Lease), IgnoreValue: c.chance(0.1), IgnoreLease: c.chance(0.1)}
	case 2:
		return &pb.DeleteRangeRequest{Key: key, RangeEnd: end, PrevKv: c.chance(0.3)}
	}
	compare := []*pb.Compare{
		{Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{Version: c.rand.Int64N(3)}},
		{Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: recent}},
		{Target: pb.Compare_CREATE, TargetUnion: &pb.Compare_CreateRevision{}},
		{Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: []byte("v")}},
		{Target: pb.Compare_LEASE, TargetUnion: &pb.Compare_Lease{Lease: Lease}},
	}[c.rand.IntN(5)]
	compare.Key = key
	compare.RangeEnd = end
	compare.Result = pb.Compare_CompareResult(c.rand.IntN(4))
	// As the API requires, a branch writes no key twice.
	other := &pb.PutRequest{Key: fmt.Appendf(nil, "k%d", c.Keys), Value: value}
	success := Ops(c.exotic(value, depth-1), c.exotic(value, 0))
	if success[1].GetRequestRange() == nil {
		success = success[:1]
		if success[0].GetRequestPut() != nil {
			success = append(success, Ops(other)...)
		}
	}
	return &pb.TxnRequest{Compare: []*pb.Compare{compare}, Success: success,
		Failure: Ops(c.exotic(value, depth-1))}
}

// ModIs returns the compare of Kubernetes' updates.
func ModIs(key []byte, revision int64) []*pb.Compare {
	return []*pb.Compare{{Key: key, Target: pb.Compare_MOD,
		TargetUnion: &pb.Compare_ModRevision{ModRevision: revision}}}
}

// Ops returns requests as a branch of a transaction.
func Ops(requests ...proto.Message) (ops []*pb.RequestOp) {
	for _, request := range requests {
		op := new(pb.RequestOp)
		switch r := request.(type) {
		case *pb.RangeRequest:
			op.Request = &pb.RequestOp_RequestRange{RequestRange: r}
		case *pb.PutRequest:
			op.Request = &pb.RequestOp_RequestPut{RequestPut: r}
		case *pb.DeleteRangeRequest:
			op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}
		case *pb.TxnRequest:
			op.Request = &pb.RequestOp_RequestTxn{RequestTxn: r}
		}
		ops = append(ops, op)
	}
	return ops
}
