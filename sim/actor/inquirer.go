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

// inquirer is a client that makes detcd's own calls: du, find, blame, top and report. At times it
// writes a key with more to it than those of the mix have: levels, capitals, letters beyond ASCII.
type inquirer struct{ *client.Client }

var inquiredKeys = []string{"z/pods", "z/pods/web-1", "z/pods/Web-2", "z/pods/db/É", "z/01/é-1"}

// addInquirers adds one to half of the runs, and one with few rights to all that have users.
func addInquirers(r *Actors) {
	add := func(name string, users ...string) {
		q := &inquirer{r.Add()}
		r.ActAs(&q.Connection, name, users...)
		q.Address, q.Done = name, func(bool) { q.rest() }
		q.rest()
	}
	if prng.New(r.Setup.Seed, "inquirers").Permille(500) {
		add("inquirer", client.RootUser, client.StaffUser)
	}
	if r.Setup.Users {
		add("inquiring guest", client.Guests...)
	}
}

func (q *inquirer) rest() {
	q.Run.World.After(q.Chance.Duration(0, q.Run.Setup.Trouble/75), world.Client, func() {
		switch r := q.Run; {
		case r.Healed || r.HistoryFull():
		case r.Quiet || r.Now() < r.QuietUntil:
			q.rest()
		case q.Chance.Permille(80):
			q.Send(&pb.PutRequest{Key: []byte(oneOf(q.Chance, inquiredKeys...)),
				Value: fmt.Appendf(nil, "at %d", r.Now())}, "z")
		default:
			if q.Chance.Permille(150) {
				q.Move()
			}
			q.Send(q.request(), "")
		}
	})
}

func (q *inquirer) request() proto.Message {
	c := q.Chance
	limit := func() int32 { return int32(c.Weighted([]int{1, 20, 10, 10, 5})) - 1 }
	switch c.Weighted([]int{10, 10, 10, 2, 1}) {
	case 0:
		separator := oneOf(c, "", "", "/", "-", "0", "s/")
		return &inspectpb.UsageRequest{Prefix: q.prefix(), Separator: []byte(separator),
			Parts: limit(), Largest: limit()}
	case 1:
		return &inspectpb.FindRequest{Pattern: q.pattern(), Prefix: q.prefix(), From: q.prefix(),
			Limit:   limit(),
			Deleted: c.Permille(500), IgnoreCase: c.Permille(500)}
	case 2:
		before := oneOf(c, 0, 0, q.Run.Compacted+c.Between(-1, 2), c.Between(0, q.Seen+2))
		return &inspectpb.HistoryRequest{Key: q.key(), Before: before, Limit: limit(),
			WithoutValues: c.Permille(300)}
	case 3:
		seconds := c.Between(0, 100)
		return &inspectpb.ActivityRequest{Seconds: seconds, Others: seconds%2 == 1}
	}
	return &inspectpb.ReportRequest{}
}

// key draws a key that somebody writes.
func (q *inquirer) key() []byte {
	if q.Chance.Permille(300) {
		return []byte(oneOf(q.Chance, oneOf(q.Chance, inquiredKeys...),
			oneOf(q.Chance, coownedKeys...)))
	}
	return q.Workload.Put().Message.(*pb.PutRequest).GetKey()
}

// prefix draws the beginning of a key: often none, at times one that ends with the greatest byte.
func (q *inquirer) prefix() []byte {
	key := q.key()
	return oneOf(q.Chance, nil, nil, key[:q.Chance.Intn(len(key)+1)], key[:min(len(key), 2)],
		[]byte("z/\xff"))
}

// pattern draws a key, and then cuts it, changes its case, or puts wildcards into it.
func (q *inquirer) pattern() string {
	c, text := q.Chance, []rune(string(q.key()))
	if c.Permille(500) {
		return oneOf(c, strings.ToUpper,
			strings.ToLower)(strings.ToValidUTF8(string(q.prefix()), ""))
	}
	var b strings.Builder
	for _, one := range text[:min(len(text), 12)] {
		if one == '\ufffd' { // a pattern is text, and this was none
			one = '?'
		}
		b.WriteString([]string{string(one), "?", "*", ""}[c.Weighted([]int{8, 3, 3, 1})])
	}
	return b.String()
}

func oneOf[T any](c *prng.Source, all ...T) T { return all[c.Intn(len(all))] }
