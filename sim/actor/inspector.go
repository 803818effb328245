package actor

import (
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// inspector ("inquirers" in plans) makes detcd's own calls: du, find, blame, top and report. It
// sometimes writes keys with features that the mix lacks: nesting, capitals and non-ASCII letters.
type inspector struct{ *client.Client }

var inspectedKeys = []string{"z/pods", "z/pods/web-1", "z/pods/Web-2", "z/pods/db/É", "z/01/é-1"}

// addInspectors adds one to half of the runs, and one with few permissions to all runs with users.
func addInspectors(r *Actors) {
	add := func(name string, users ...string) {
		q := &inspector{r.Add()}
		r.ActAs(&q.Connection, name, users...)
		q.Address, q.Done = name, func(bool) { q.scheduleNext() }
		q.scheduleNext()
	}
	if prng.New(r.Setup.Seed, "inquirers").Permille(500) {
		add("inquirer", client.RootUser, client.StaffUser)
	}
	if r.Setup.Users {
		add("inquiring guest", client.Guests...)
	}
}

func (q *inspector) scheduleNext() {
	q.Run.World.After(q.Chance.Duration(0, q.Run.Setup.Trouble/75), world.Client, func() {
		switch r := q.Run; {
		case r.Healed || r.HistoryFull():
		case r.Quiet || r.Now() < r.QuietUntil:
			q.scheduleNext()
		case q.Chance.Permille(80):
			q.Send(&pb.PutRequest{Key: []byte(oneOf(q.Chance, inspectedKeys...)),
				Value: fmt.Appendf(nil, "at %d", r.Now())}, "z")
		default:
			if q.Chance.Permille(150) {
				q.Move()
			}
			q.Send(q.nextRequest(), "")
		}
	})
}

func (q *inspector) nextRequest() proto.Message {
	c := q.Chance
	limit := func() int32 { return int32(c.Weighted([]int{1, 20, 10, 10, 5})) - 1 }
	switch c.Weighted([]int{10, 10, 10, 2, 1}) {
	case 0:
		separator := oneOf(c, "", "", "/", "-", "0", "s/")
		return &inspectpb.UsageRequest{Prefix: q.drawPrefix(), Separator: []byte(separator),
			Parts: limit(), Largest: limit()}
	case 1:
		return &inspectpb.FindRequest{Pattern: q.drawPattern(), Prefix: q.drawPrefix(), From: q.drawPrefix(),
			Limit:   limit(),
			Deleted: c.Permille(500), IgnoreCase: c.Permille(500)}
	case 2:
		before := oneOf(c, 0, 0, q.Run.Compacted+c.Between(-1, 2), c.Between(0, q.Seen+2))
		return &inspectpb.HistoryRequest{Key: q.drawKey(), Before: before, Limit: limit(),
			WithoutValues: c.Permille(300)}
	case 3:
		seconds := c.Between(0, 100)
		return &inspectpb.ActivityRequest{Seconds: seconds, Others: seconds%2 == 1}
	}
	return &inspectpb.ReportRequest{}
}

// drawKey draws a key that some client writes.
func (q *inspector) drawKey() []byte {
	if q.Chance.Permille(300) {
		return []byte(oneOf(q.Chance, oneOf(q.Chance, inspectedKeys...),
			oneOf(q.Chance, sharedLeaseKeys...)))
	}
	return q.Workload.Put().Message.(*pb.PutRequest).GetKey()
}

// drawPrefix draws a key prefix, which is often empty and sometimes ends in 0xff.
func (q *inspector) drawPrefix() []byte {
	key := q.drawKey()
	return oneOf(q.Chance, nil, nil, key[:q.Chance.Intn(len(key)+1)], key[:min(len(key), 2)],
		[]byte("z/\xff"))
}

// drawPattern draws a key, and truncates it, changes its case, or inserts wildcards.
func (q *inspector) drawPattern() string {
	c, text := q.Chance, []rune(string(q.drawKey()))
	if c.Permille(500) {
		return oneOf(c, strings.ToUpper,
			strings.ToLower)(strings.ToValidUTF8(string(q.drawPrefix()), ""))
	}
	var b strings.Builder
	for _, r := range text[:min(len(text), 12)] {
		if r == '\ufffd' { // a pattern must be valid UTF-8
			r = '?'
		}
		b.WriteString([]string{string(r), "?", "*", ""}[c.Weighted([]int{8, 3, 3, 1})])
	}
	return b.String()
}

func oneOf[T any](c *prng.Source, all ...T) T { return all[c.Intn(len(all))] }
