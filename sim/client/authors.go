package client

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
)

// NoteAuthors records the author of each key version in v, for requests.CheckAuthors at the end of
// the run.
func (cl *Clients) NoteAuthors(v *statemachine.View) {
	all, err := v.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: true})
	if err != nil {
		cl.Fail(&cluster.Failure{Promise: "a state can be read", Story: err.Error()})
		return
	}
	cl.authored = cl.authored[:0]
	for i := range all.Len() {
		q := statemachine.PastQuery{Key: all.KeyValue(i).GetKey(), Most: 10, Bytes: 1 << 20, KeysOnly: true}
		for more := true; more; {
			var versions []statemachine.Past
			versions, more, _ = v.Past(q) // a keys-only query reads no disk
			for _, version := range versions {
				a := requests.Authored{Key: q.Key, Revision: version.GetModRevision(), Known: version.Author != nil}
				if a.Known {
					a.User, a.Time = version.Author.User, simulatedTime(version.Author.UnixMs)
				}
				cl.authored = append(cl.authored, a)
				q.Before = a.Revision
			}
		}
	}
}

// observedAuthors returns the authors from NoteAuthors and from History responses. Each time is
// corrected by the error of the clock that it was read from.
func (cl *Clients) observedAuthors(t *linearizability.Truth) []requests.Authored {
	all := slices.Clone(cl.authored)
	for _, o := range cl.History {
		resp, _ := o.Response.(*inspectpb.HistoryResponse)
		for _, v := range resp.GetVersions() {
			all = append(all, requests.Authored{
				Key: o.Request.(*inspectpb.HistoryRequest).GetKey(), Revision: v.GetModRevision(),
				Known: v.Author != nil, User: v.GetAuthor().GetUser(), Time: simulatedTime(v.GetAuthor().GetUnixMs()),
			})
		}
	}
	for i := range all {
		if pos := t.PlaceOf(all[i].Revision); pos != linearizability.Nowhere {
			all[i].Time -= int64(cl.Checks.ClockError[t.Log()[pos].Index])
		}
	}
	return all
}

func simulatedTime(unixMs int64) int64 {
	return int64(time.UnixMilli(unixMs).Sub(cluster.CalendarBegins))
}
