package main

import (
	"context"
	"slices"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/node/inspectpb"
)

// authorLookups is the number of concurrent History requests. Each covers only one key.
const authorLookups = 16

// fetchAuthors looks up the authors of events. It skips revisions that an earlier response covered,
// so it makes about one request per key.
func (a *app) fetchAuthors(keys keyScan, events []*mvccpb.Event) (show.Authors, error) {
	progress := a.startProgress(func() string { return "reading the authors" })
	defer progress.stop()
	authors := show.Authors{}
	batch := map[string]int64{}
	for i, e := range slices.Backward(events) {
		key := string(e.Kv.Key)
		_, known := authors[e.Kv.ModRevision]
		if !known && batch[key] == 0 {
			batch[key] = e.Kv.ModRevision
		}
		if len(batch) == authorLookups || i == 0 {
			if err := keys.addAuthors(authors, batch, events[0].Kv.ModRevision); err != nil {
				return nil, err
			}
			clear(batch)
		}
	}
	return authors, nil
}

// addAuthors adds the authors of each key in newest, from its revision there back to oldest.
func (s *keyScan) addAuthors(authors show.Authors, newest map[string]int64, oldest int64) error {
	var mu sync.Mutex
	var lookupErr error
	var lookups sync.WaitGroup
	inspect := inspectpb.NewInspectClient(s.client.ActiveConnection())
	for key, revision := range newest {
		lookups.Go(func() {
			req := &inspectpb.HistoryRequest{
				Key: []byte(key), Before: revision + 1, Limit: historyPageSize, WithoutValues: true,
			}
			for more := true; more && req.Before > oldest; {
				ctx, cancel := context.WithTimeout(context.Background(), s.timeout)
				page, err := inspect.History(ctx, req)
				cancel()
				more = page.GetMore()
				mu.Lock()
				if err != nil {
					lookupErr = rpctypes.Error(err)
				}
				for _, v := range page.GetVersions() {
					authors[v.ModRevision] = v.Author
					req.Before = v.ModRevision
				}
				mu.Unlock()
			}
		})
	}
	lookups.Wait()
	return lookupErr
}
