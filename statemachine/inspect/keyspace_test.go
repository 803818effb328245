package inspect

import (
	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// keyspace is a keyspace with a usage cache. Each write is a transaction of its own.
type keyspace struct {
	*mvcc.Keyspace
	cache UsageCache
}

func newKeyspace() *keyspace { return &keyspace{Keyspace: mvcc.New(store.New())} }

func (ks *keyspace) put(key, value string) {
	ks.Put(&store.KeyValue{Key: []byte(key), Value: []byte(value), Mod: ks.Revision() + 1})
	ks.Commit()
}

func (ks *keyspace) delete(key string) {
	ks.Delete([]byte(key))
	ks.Commit()
}

func (ks *keyspace) view() *mvcc.View { return new(ks.Publish()) }

// sweep runs one compaction step while oldest is the oldest view in use.
func (ks *keyspace) sweep(budget int, oldest *mvcc.View) {
	ks.CompactStep(budget, oldest, oldest.CompactRevision)
}

// allKeys is the Filter of a caller who may read every key.
func allKeys(r auth.Range) auth.Ranges { return auth.Join([]auth.Range{r}) }
