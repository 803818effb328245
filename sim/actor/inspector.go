package actor

import (
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// inspector ("inquirers" in plans) makes detcd's own calls: du, find, blame, top and report. It
// sometimes writes keys with features that other clients' keys lack: nesting, capitals and
// non-ASCII letters.
type inspector struct{ *client.Client }

var inspectedKeys = []string{"z/pods", "z/pods/web-1", "z/pods/Web-2", "z/pods/db/É", "z/01/é-1"}

// addInspectors adds one to half of the runs, and one with few permissions to all runs with users.
func addInspectors(a *Actors) {
	add := func(name string, users ...string) {
		insp := &inspector{a.Add()}
		a.ActAs(&insp.Connection, name, users...)
		insp.Address, insp.Done = name, func(bool) { insp.scheduleNext() }
		insp.scheduleNext()
	}
	if prng.New(a.Setup.Seed, "inquirers").Permille(500) {
		add("inquirer", client.RootUser, client.StaffUser)
	}
	if a.Setup.Users {
		add("inquiring guest", client.Guests...)
	}
}

func (i *inspector) scheduleNext() {
	i.Run.World.After(i.Rand.Duration(0, i.Run.Setup.FaultPhase/75), world.Client, func() {
		switch r := i.Run; {
		case r.Healed || r.HistoryFull():
		case r.Quiet || r.Now() < r.QuietUntil:
			i.scheduleNext()
		case i.Rand.Permille(80):
			i.Send(&pb.PutRequest{Key: []byte(oneOf(i.Rand, inspectedKeys...)),
				Value: fmt.Appendf(nil, "at %d", r.Now())})
		default:
			if i.Rand.Permille(150) {
				i.SwitchEndpoint()
			}
			i.Send(i.nextRequest())
		}
	})
}

func (i *inspector) nextRequest() proto.Message {
	c := i.Rand
	limit := func() int32 { return int32(c.Weighted([]int{1, 20, 10, 10, 5})) - 1 }
	switch c.Weighted([]int{10, 10, 10, 2, 1}) {
	case 0:
		separator := oneOf(c, "", "", "/", "-", "0", "s/")
		return &inspectpb.UsageRequest{Prefix: i.drawPrefix(), Separator: []byte(separator),
			Parts: limit(), Largest: limit()}
	case 1:
		r := &inspectpb.FindRequest{Pattern: i.drawPattern(), Prefix: i.drawPrefix(),
			From: i.drawPrefix(), Limit: limit(), Deleted: c.Permille(500),
			IgnoreCase: c.Permille(500), Locks: i.Seen%4 == 0} // a draw would shift the later ones
		if i.Seen%8 == 0 { // as the web UI searches
			r.Pattern, r.Prefix, r.From = "*", nil, nil
		}
		return r
	case 2:
		before := oneOf(c, 0, 0, i.Run.Compacted+c.Between(-1, 2), c.Between(0, i.Seen+2))
		return &inspectpb.HistoryRequest{Key: i.drawKey(), Before: before, Limit: limit(),
			WithoutValues: c.Permille(300)}
	case 3:
		seconds := c.Between(0, 100)
		return &inspectpb.ActivityRequest{Seconds: seconds, Others: seconds%2 == 1,
			Events: seconds%3 == 1}
	}
	if i.Seen%2 == 1 { // a draw would shift the later ones
		return &inspectpb.BackupStateRequest{}
	}
	return &inspectpb.ReportRequest{}
}

// drawKey draws a key that some client writes.
func (i *inspector) drawKey() []byte {
	if i.Rand.Permille(300) {
		return []byte(oneOf(i.Rand, oneOf(i.Rand, inspectedKeys...),
			oneOf(i.Rand, sharedLeaseKeys...)))
	}
	return i.Workload.Put().GetKey()
}

// drawPrefix draws a key prefix, which is often empty and sometimes ends in 0xff.
func (i *inspector) drawPrefix() []byte {
	key := i.drawKey()
	return oneOf(i.Rand, nil, nil, key[:i.Rand.Intn(len(key)+1)], key[:min(len(key), 2)],
		[]byte("z/\xff"))
}

// drawPattern draws a key, and truncates it, changes its case, or inserts wildcards.
func (i *inspector) drawPattern() string {
	c, text := i.Rand, []rune(string(i.drawKey()))
	if c.Permille(500) {
		return oneOf(c, strings.ToUpper,
			strings.ToLower)(strings.ToValidUTF8(string(i.drawPrefix()), ""))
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
