package storage

import (
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/statemachine"
)

const (
	// HistoryKeepDivisor is the part of Limits.HistoryBytes that stays of a longer history. A short one stays
	// whole, so that a small cluster's disk rests. Who reads a long one needs the disk in any case.
	HistoryKeepDivisor = 4
	// builtPart is the part of Limits.StoreBytes that history may take while a snapshot is read.
	// Where there is memory, it is quicker to write it when the member serves.
	builtPart = 4
)

// age moves small values of old history to the files, as far as history takes more memory than
// Limits.HistoryBytes.
//
// It waits while a snapshot is written. A value that is replaced by now may be its key's newest in
// the snapshot, which must have it whole: later entries read short values without findings.
func (v *valueFiles) age() {
	if !v.ready() || v.saving() {
		return
	}
	keep := v.env.Config().Limits.HistoryBytes
	if v.machine.HasAged() {
		keep /= HistoryKeepDivisor
	}
	found := v.machine.Aging(keep, statemachine.AgingAtOnce)
	if found == nil {
		return
	}
	machine, files := v.machine, v.files
	var pieces []statemachine.Piece
	v.run("write old values to a file", func() (err error) {
		pieces, err = writeAging(files, found)
		return err
	}, func() { machine.Aged(found, pieces) })
}

// writeAging writes old values as they are: one by one, small values hardly compress. It blocks.
func writeAging(files *values.Files, found *statemachine.Aging) ([]statemachine.Piece, error) {
	kvs := found.KeyValues()
	all := make([]values.Value, len(kvs))
	for i, kv := range kvs {
		all[i].KeyValue = kv
	}
	pieces, _, err := files.Write(all, true)
	return pieces, err
}
