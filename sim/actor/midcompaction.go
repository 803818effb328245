package actor

import (
	"bytes"
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/statemachine"
)

// etcd also takes snapshots during a compaction. Such a file names the scheduled compaction, and
// lacks some of the versions that it removes. A restore must yield the state after the whole
// compaction.

// checkMidCompaction restores a backup again, as etcd would have written it during a compaction.
func (d *backupDownload) checkMidCompaction(v *statemachine.View) {
	if v.CompactRevision() < 0 || !d.compactionRNG.Permille(400) {
		return
	}
	to := d.compactionRNG.Between(v.CompactRevision(), v.Revision())
	removedBelow := d.compactionRNG.Between(v.CompactRevision(), to)
	want, err := restoredHashes(d.file, func(imported *statemachine.Imported) { imported.Compacted = to })
	got := [2]uint64{}
	if err == nil {
		got, err = restoredHashes(partiallyCompact(d.file, to, removedBelow), func(*statemachine.Imported) {})
	}
	if err != nil || got != want {
		d.Run.Failf("what a backup restores is one state of the log", "an etcd backup taken during a compaction to revision %d, at revision %d, restores a different state than one taken afterwards: %v", to, removedBelow, err)
	}
}

// restoredHashes restores a backup, and returns the hashes of its state and its revision history.
func restoredHashes(file []byte, change func(*statemachine.Imported)) (hash [2]uint64, err error) {
	m, err := importFile(file, func(imported *statemachine.Imported) error {
		imported.Auth.TokenKey = []byte("another")
		change(imported)
		return nil
	})
	if err == nil {
		hash[0] = m.StateHash()
		hash[1], err = m.Published().ScanHistoryHash()
	}
	return hash, err
}

// The layout of a bbolt file, as package backup describes it.
const (
	pageBytes           = 4096
	elementBytes        = 16
	leafPage            = 2
	bucketFlag          = 1
	scheduledCompactKey = "scheduledCompactRev"
)

// leafRow is a key-value pair in a leaf page.
type leafRow struct {
	page       []byte
	index      int // within the page
	key, value []byte
}

// keyVersion is a leafRow that holds a version of a key.
type keyVersion struct {
	leafRow
	main     int64
	deletion bool
}

// leafRows lists the rows of all buckets.
func leafRows(file []byte) (all []leafRow) {
	for id := 0; (id+1)*pageBytes <= len(file); {
		page := file[id*pageBytes:]
		overflow := int(binary.LittleEndian.Uint32(page[12:]))
		if binary.LittleEndian.Uint16(page[8:]) == leafPage {
			for i := range int(binary.LittleEndian.Uint16(page[10:])) {
				e := page[elementBytes*(i+1):]
				offset, key, value := binary.LittleEndian.Uint32(e[4:]), binary.LittleEndian.Uint32(e[8:]), binary.LittleEndian.Uint32(e[12:])
				if binary.LittleEndian.Uint32(e)&bucketFlag == 0 {
					all = append(all, leafRow{page, i, e[offset : offset+key], e[offset+key : offset+key+value]})
				}
			}
		}
		id += 1 + overflow
	}
	return all
}

// remove deletes a row from its page, and moves the later ones up.
func (r *leafRow) remove() {
	count := int(binary.LittleEndian.Uint16(r.page[10:])) - 1
	for i := r.index; i < count; i++ {
		e := r.page[elementBytes*(i+1):]
		copy(e[:elementBytes], e[elementBytes:])
		binary.LittleEndian.PutUint32(e[4:], binary.LittleEndian.Uint32(e[4:])+elementBytes)
	}
	binary.LittleEndian.PutUint16(r.page[10:], uint16(count))
}

// partiallyCompact returns a database as etcd leaves it during a compaction to revision to. Only
// the obsolete versions before removedBelow are removed.
func partiallyCompact(database []byte, to, removedBelow int64) []byte {
	file := bytes.Clone(database)
	var all []keyVersion
	newest := map[string]int{} // index in all of each key's last version up to to; never iterated
	for _, r := range leafRows(file) {
		if string(r.key) == scheduledCompactKey {
			binary.BigEndian.PutUint64(r.value, uint64(to))
		}
		if n := len(r.key); n != 17 && n != 18 || r.key[8] != '_' {
			continue
		}
		v := keyVersion{leafRow: r, main: int64(binary.BigEndian.Uint64(r.key)), deletion: len(r.key) == 18}
		v.key, _ = protowire.ConsumeBytes(r.value[1:])
		if all = append(all, v); v.main <= to {
			newest[string(v.key)] = len(all) - 1 // a revision may have several versions of a key
		}
	}
	for i := len(all) - 1; i >= 0; i-- { // backwards, so that earlier indexes stay valid
		v := &all[i]
		if v.main < removedBelow && (i != newest[string(v.key)] || v.deletion) {
			v.remove()
		}
	}
	return file
}

// importFile builds a state machine from a database file.
func importFile(file []byte, change func(*statemachine.Imported) error) (*statemachine.Machine, error) {
	f, err := etcddb.Open(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return nil, err
	}
	return f.Import(change)
}
