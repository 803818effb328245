package call

import (
	"cmp"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/inspect"
)

const (
	// defaultHistoryLimit is the default number of versions in a response.
	defaultHistoryLimit = 100
	// maxHistoryBytes roughly limits a response. Clients paginate for more.
	maxHistoryBytes = 512 << 10
)

// History returns a key's versions and their authors, newest first (Inspect.History).
var History = Unary[*inspectpb.HistoryRequest, *inspectpb.HistoryResponse]{
	Method: inspectpb.Inspect_History_FullMethodName,
	Begin: func(_ Limits, r *inspectpb.HistoryRequest) (Step, error) {
		if len(r.GetKey()) == 0 {
			return Step{}, rpctypes.ErrGRPCEmptyKey
		}
		return Step{Need: Need{Kind: Linearize}}, nil
	},
	Authorize: func(a statemachine.Access, r *inspectpb.HistoryRequest) error { return a.Read(r.GetKey(), nil) },
	FinishForCaller: func(a statemachine.Access, r *inspectpb.HistoryRequest, o Outcome) (*inspectpb.HistoryResponse, error) {
		found, more, err := o.View.KeyHistory(inspect.HistoryQuery{
			Key: r.GetKey(), Before: r.GetBefore(), KeysOnly: r.GetWithoutValues(),
			Limit: cmp.Or(max(int(r.GetLimit()), 0), defaultHistoryLimit), Bytes: maxHistoryBytes,
		})
		if err != nil {
			return nil, err
		}
		resp := &inspectpb.HistoryResponse{
			Revision: o.View.Revision(), More: more, CompactRevision: max(o.View.CompactRevision(), 0),
			Versions: make([]*inspectpb.KeyVersion, len(found)),
		}
		for i, p := range found {
			resp.Versions[i] = &inspectpb.KeyVersion{
				ModRevision: p.ModRevision, CreateRevision: p.CreateRevision, Version: p.Version, Deleted: p.Deleted, Value: p.Value, Lease: p.Lease,
			}
			if author := p.Author; author != nil {
				resp.Versions[i].Author = &inspectpb.Author{User: author.User, UnixMs: author.UnixMs}
				if a.Admin() == nil {
					resp.Versions[i].Author.Address = author.Address
				}
			}
		}
		return resp, nil
	},
}
