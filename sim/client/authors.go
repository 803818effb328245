package client

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/inspect"
)

const invariantAddress = "the history of a key has the address of the client that wrote it"

// drawAddress returns a client's address in a run of the kind "clients", in any of the forms that
// have their own encoding. Otherwise it returns "".
func (cl *Clients) drawAddress(id int) string {
	if cl.Setup.Kind != setup.KindClients {
		return ""
	}
	rng := prng.New(cl.Setup.Seed, "address "+strconv.Itoa(id))
	forms := []string{"192.0.2.%d", "2001:db8:0:%d::/64", "socket-%d"}
	return fmt.Sprintf(forms[rng.Intn(len(forms))], 1+rng.Intn(3))
}

// putAddresses returns the client address of each acknowledged put, by revision.
func (cl *Clients) putAddresses() map[int64]string {
	if cl.Setup.Kind != setup.KindClients {
		return nil
	}
	addresses := map[int64]string{}
	for i := range cl.History {
		if put, ok := cl.History[i].Response.(*pb.PutResponse); ok {
			addresses[put.GetHeader().GetRevision()] = cl.clients[cl.History[i].Client].Address
		}
	}
	return addresses
}

// NoteAuthors records the author of each key version in v, for requests.CheckAuthors at the end of
// the run.
func (cl *Clients) NoteAuthors(v *statemachine.View) {
	all, err := v.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: true})
	if err != nil {
		cl.Fail(&cluster.Failure{Invariant: "a state can be read", Message: err.Error()})
		return
	}
	cl.authored = cl.authored[:0]
	addresses := cl.putAddresses()
	for i := range all.Len() {
		q := inspect.HistoryQuery{Key: all.KeyValue(i).GetKey(), Limit: 10, Bytes: 1 << 20, KeysOnly: true}
		for more := true; more; {
			var versions []inspect.HistoryEntry
			versions, more, _ = v.KeyHistory(q) // a keys-only query reads no disk
			for _, version := range versions {
				a := requests.Author{Key: q.Key, Revision: version.GetModRevision(), Known: version.Author != nil}
				if a.Known {
					a.User, a.Time = version.Author.User, cl.simulatedTime(version.Author.UnixMs)
				}
				want, isPut := addresses[a.Revision]
				if isPut && a.Known && version.Author.Address != want {
					cl.Failf(invariantAddress, "revision %d has the address %q, not %q",
						a.Revision, version.Author.Address, want)
				}
				cl.authored = append(cl.authored, a)
				q.Before = a.Revision
			}
		}
	}
}

// observedAuthors returns the authors from NoteAuthors and from History responses. Each time is
// corrected by the error of the clock that it was read from.
func (cl *Clients) observedAuthors(t *observed.CommittedLog) []requests.Author {
	all := slices.Clone(cl.authored)
	for _, o := range cl.History {
		resp, _ := o.Response.(*inspectpb.HistoryResponse)
		for _, v := range resp.GetVersions() {
			all = append(all, requests.Author{
				Key: o.Request.(*inspectpb.HistoryRequest).GetKey(), Revision: v.GetModRevision(),
				Known: v.Author != nil, User: v.GetAuthor().GetUser(), Time: cl.simulatedTime(v.GetAuthor().GetUnixMs()),
			})
		}
	}
	for i := range all {
		if pos := t.PositionOf(all[i].Revision); pos != observed.NoPosition {
			all[i].Time -= int64(cl.Checks.ClockError[t.Log()[pos].Index])
		}
	}
	return all
}

func (cl *Clients) simulatedTime(unixMs int64) int64 {
	return int64(time.UnixMilli(unixMs).Sub(cl.WallClockStart))
}
