package store

import (
	"fmt"
	"hash/crc32"
	"maps"
)

// CheckConsistency compares the store's counters with its blocks and slots. Blocks and files are
// freed by them. It is meant for the simulator.
func (s *Store) CheckConsistency() error {
	type counters struct{ words, events, agingWords int }
	var have counters
	for _, b := range s.blockStates {
		have.words += len(b.words)
		have.events += b.events
	}
	for _, id := range s.agingQueue {
		have.agingWords += len(s.blockStates[id].words)
	}
	counted := counters{s.totalWords, int(s.log.end - s.log.retained), s.agingWords}
	if counted != have {
		return fmt.Errorf("its store counts %+v, and has %+v", counted, have)
	}
	return s.external.checkConsistency()
}

func (ext *externalValues) checkConsistency() error {
	type counters struct {
		bytes, fileBytes, unwrittenBytes, cachedBytes int64
		fileOnly, unwritten                           int
	}
	var have counters
	var scratch valueLocation
	files := map[uint32]int64{}
	for slot := range uint32(ext.pages.len() * slotsPerPage) {
		loc := ext.slot(slot).loadInto(&scratch)
		if c := ext.slot(slot).cached(peekCache); c != nil {
			if loc == nil || int(loc.size) != len(c.kv) || crc32.Checksum(c.kv, castagnoli) != c.crc {
				return fmt.Errorf("its store caches %q for slot %d, which has %+v", c.kv, slot, loc)
			}
			have.cachedBytes += cachedBytes(len(c.kv))
		}
		if loc == nil {
			continue
		}
		have.bytes += int64(loc.size)
		if loc.kv == nil {
			have.fileOnly++
		}
		if loc.extent == (Extent{}) {
			have.unwritten++
			have.unwrittenBytes += int64(len(loc.kv))
			continue
		}
		have.fileBytes += int64(loc.extent.Bytes)
		files[loc.extent.File] += int64(loc.extent.Bytes)
	}
	counted := counters{ext.bytes, ext.fileBytes, ext.unwrittenBytes, ext.cache.bytes.Load(),
		ext.fileOnly, ext.unwrittenCount}
	if limit := ext.cache.limit.Load(); have.cachedBytes > limit {
		return fmt.Errorf("its store caches %d bytes, and may cache %d", have.cachedBytes, limit)
	}
	sameBytes := func(use FileUse, bytes int64) bool { return use.Bytes == bytes }
	if counted != have || !maps.EqualFunc(ext.files, files, sameBytes) {
		return fmt.Errorf("its store counts the values %+v in %v, and has %+v in %v",
			counted, ext.files, have, files)
	}
	return nil
}
