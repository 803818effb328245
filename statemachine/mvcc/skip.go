package mvcc

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/statemachine/store"
)

const (
	// skippedKeyBytes approximates the memory of an entry in skipped.current.
	skippedKeyBytes = 32
	// A stored version takes at least minHeaderBytes in addition to its key-value. A value in a
	// file still takes minHandleBytes.
	minHeaderBytes, minHandleBytes = 7, 24
)

// skipped is what a Loader remembers of the versions that it does not store.
type skipped struct {
	// current maps a key's digest to the hash of its latest version, or to 0 after a tombstone.
	current map[uint64]uint64
	// versionBytes is a lower bound of the memory that the versions would take.
	versionBytes int64
	scratch      []byte
}

// Skip verifies a version and updates the hash like AddBase or AddEvent, but does not store it. A
// loader must skip all versions or none.
func (l *Loader) Skip(c store.Change, base bool) error {
	check := l.checkEvent
	if base {
		check = l.checkBase
	}
	kv, err := check(c)
	if err != nil {
		return err
	}
	s := &l.skipped
	digest := s.digest(kv.Key, l.ks.rev)
	var hash uint64
	if kv.Number != 0 {
		hash = xxhash.Sum64(c.KV)
	} else if s.current[digest] == 0 && kv.Mod != l.ks.compacted {
		return missingKeyError(&kv, c)
	}
	if s.current == nil {
		s.current = map[uint64]uint64{}
	}
	l.ks.hash += hash - s.current[digest]
	s.current[digest] = hash
	s.versionBytes += int64(minHeaderBytes + len(c.KV) - max(0, len(kv.Value)-minHandleBytes))
	return nil
}

// SkippedMemory estimates the bytes that the skipped versions take now. loaded is a lower bound of
// what they would take if stored.
func (l *Loader) SkippedMemory() (now, loaded int64) {
	keys := int64(len(l.skipped.current))
	return keys * skippedKeyBytes, keys*treeBytesPerKey + l.skipped.versionBytes
}

// digest stands in for a key. A collision looks like damage, so the digest includes the snapshot's
// revision: it then does not recur in a later snapshot.
func (s *skipped) digest(key []byte, rev int64) uint64 {
	s.scratch = append(binary.AppendVarint(s.scratch[:0], rev), key...)
	sum := sha256.Sum256(s.scratch)
	return binary.LittleEndian.Uint64(sum[:])
}
