package storage

import (
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/statemachine/store"
)

const (
	// HistoryKeepDivisor reduces Limits.HistoryBytes once the history has outgrown that limit. A
	// short history stays in memory entirely, so that a small cluster's disk is idle. Readers of
	// a long history need the disk in any case.
	HistoryKeepDivisor = 4
	// loadHistoryDivisor limits the history to 1/loadHistoryDivisor of Limits.StoreBytes while a
	// snapshot is loaded. If memory allows, it is faster to write the history once the member
	// serves.
	loadHistoryDivisor = 4
)

// moveOldHistory moves small values of old revisions to value files, while the history takes more
// memory than Limits.HistoryBytes.
//
// It waits while a snapshot is being written. A value that has been replaced by now may be its
// key's newest in that snapshot, which must then contain it inline: later entries read short
// values without a read set.
func (v *valueFiles) moveOldHistory() {
	if !v.ready() || v.snapshotWriting() {
		return
	}
	keep := v.env.Config().Limits.HistoryBytes
	if v.machine.HasAged() {
		keep /= HistoryKeepDivisor
	}
	found := v.machine.Aging(keep, store.AgingAtOnce)
	if found == nil {
		return
	}
	machine := v.machine
	files := v.files
	var pieces []store.Extent
	v.run("write old values to a file", func() (err error) {
		pieces, err = writeOldHistory(files, found)
		return err
	}, func() { machine.Aged(found, pieces) })
}

// writeOldHistory writes old values uncompressed, as a single small value hardly compresses. It
// blocks.
func writeOldHistory(files *values.Files, found *store.Aging) ([]store.Extent, error) {
	kvs := found.KeyValues()
	all := make([]values.Value, len(kvs))
	for i, kv := range kvs {
		all[i].KeyValue = kv
	}
	pieces, _, err := files.Write(all, true)
	return pieces, err
}
