package rehearsal

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"slices"

	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine"
)

// pageBytes is the page size of the snapshot files that detcd writes.
const pageBytes = 4096

// otherFormats are the first bytes of files that backup jobs leave in place of a snapshot file.
var otherFormats = []struct{ head, advice string }{
	{"", "the file is empty"},
	{"\x1f\x8b", "gunzip"},
	{"\x28\xb5\x2f\xfd", "unzstd"},
	{"age-encryption.org/v1", "age --decrypt"},
}

// badSector is a file in which the reads of one byte fail.
type badSector struct {
	io.ReaderAt
	offset int64
}

// ReadAt implements io.ReaderAt.
func (f badSector) ReadAt(p []byte, off int64) (int, error) {
	if off <= f.offset && f.offset < off+int64(len(p)) {
		return 0, errIO
	}
	return f.ReaderAt.ReadAt(p, off)
}

func importFile(file *offline.Backup) (*statemachine.Machine, error) {
	return file.State(func(s *statemachine.Imported) error {
		s.Auth.TokenKey = []byte("key")
		return nil
	})
}

func statusOf(file *offline.Backup) (status etcddb.Status, err error) {
	err = file.Read(func(f *etcddb.File) error {
		status, err = f.Status()
		return err
	})
	return status, err
}

// damageSnapshotFile restores bad snapshot files, also with --skip-hash-check.
func damageSnapshotFile(b *bench) {
	file := b.save()
	if file == nil {
		return
	}
	b.must(backupOf(file).Verify())
	status, err := statusOf(backupOf(file))
	b.require(err == nil && status.TotalKey == b.original.keys, invariantKept,
		"the file has the status %+v, and the member %+v: %v", status, b.original, err)
	other := otherFormats[b.rng.Intn(len(otherFormats))]
	b.advises(backupOf([]byte(other.head)).Verify(), other.advice)
	_, err = importFile(backupOf([]byte(other.head)))
	b.advises(err, other.advice)
	for range max(2, min(24, 1<<20/len(file))) {
		checkDamagedFile(b, slices.Clone(file))
	}
}

// checkDamagedFile damages one page. The checksum must reveal that. Without it, bbolt's format
// cannot reveal damage to a row or a count, but the state must still be consistent.
func checkDamagedFile(b *bench, file []byte) {
	size := len(file) - sha256.Size
	offset := b.rng.Intn(size/pageBytes) * pageBytes
	used := len(bytes.TrimRight(file[offset:][:pageBytes], "\x00"))
	damaged := backupOf(file)
	detectable := true
	switch b.rng.Intn(8) {
	case 0:
		damaged.Size = int64(offset)
	case 1:
		damaged.In = badSector{damaged.In, int64(offset + b.rng.Intn(32))}
	case 2: // one meta page, or both
		offset = b.rng.Intn(80)
		file[offset] ^= 1
		file[offset+pageBytes] ^= byte(b.rng.Intn(2))
	default:
		offset += b.rng.Intn(1 + used>>(2*b.rng.Intn(3)))
		file[offset] ^= 1 << b.rng.Intn(8)
		detectable = false
	}
	b.require(damaged.Verify() != nil, invariantDamage, "damage at byte %d verifies", offset)
	if _, err := statusOf(damaged); damaged.Size == 0 || errors.Is(err, errIO) {
		return
	}
	state, err := importFile(damaged)
	if err != nil {
		b.require(errors.Is(err, etcddb.ErrDamaged) || errors.Is(err, errIO) ||
			statemachine.Unwritable(err), invariantDamage, "damage at byte %d: %v", offset, err)
		return
	}
	v := state.Publish()
	got, err := contentsOf(v)
	consistent := err == nil && v.StateHash() == v.ScanStateHash()
	b.require(consistent && (got == b.original || !detectable),
		invariantDamage, "damage at byte %d gives %+v for %+v: %v", offset, got, b.original, err)
}
