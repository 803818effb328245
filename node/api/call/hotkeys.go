package call

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
)

const (
	// maxSampledWrites is roughly how many writes are sampled. The counts are extrapolated, which
	// bounds the time for a response.
	maxSampledWrites = 4096
	// A key or prefix is listed only if it has more than 1/hotShareDivisor of the writes.
	hotShareDivisor = 20
	// maxHotNames limits the listed prefixes and keys.
	maxHotNames = 10
	// maxPrefixDepth limits the separators considered in a key.
	maxPrefixDepth = 16
)

// hotKeysAndUsers returns the keys, and the prefixes ending in "/", with the most writes after a
// revision. A write counts only for the longest name that has enough writes; the empty prefix gets
// the rest. Only keys that the caller may read count.
//
// It also returns the users with the most writes. For root, anonymous writers are listed by
// address.
func hotKeysAndUsers(v *statemachine.View, access statemachine.Access, after int64) (names, users []*inspectpb.Busy) {
	it, err := v.Events(max(after+1, v.CompactRevision()))
	if err != nil {
		return nil, nil
	}
	isAdmin := access.Admin() == nil
	total, stride := it.Remaining(), it.Remaining()/maxSampledWrites+1
	var samples int64
	var keys [][]byte
	writesByUser := map[string]int64{} // sorted below
	for ; it.Remaining() > 0; samples++ {
		// Clients write their keys cyclically, so a fixed stride could always hit the same key.
		skip := scramble(samples) % stride
		it.Skip(min(skip, it.Remaining()-1))
		e, _ := it.Next()
		it.Skip(stride - 1 - skip)
		key := e.Key()
		if !isAdmin && access.Read(key, nil) != nil {
			continue
		}
		keys = append(keys, key)
		if a := e.Author(); a != nil && a.User != "" {
			writesByUser[a.User]++
		} else if a != nil && isAdmin && a.Address != "" {
			writesByUser[a.Address]++
		}
	}
	slices.SortFunc(keys, bytes.Compare)
	finder := hotKeyFinder{minWrites: len(keys)/hotShareDivisor + 1}
	if len(keys) > maxHotNames { // there are too many to list them all
		finder.minWrites = max(finder.minWrites, 2)
	}
	finder.split(keys, 0, 0)
	for user, writes := range writesByUser {
		users = append(users, &inspectpb.Busy{Name: []byte(user), Writes: writes})
	}
	return topByWrites(finder.found, total, samples), topByWrites(users, total, samples)
}

// topByWrites scales sampled counts up to the total, and returns the highest.
func topByWrites(found []*inspectpb.Busy, total, samples int64) []*inspectpb.Busy {
	for _, f := range found {
		f.Writes = f.Writes * total / samples
	}
	slices.SortFunc(found, func(a, b *inspectpb.Busy) int {
		return cmp.Or(cmp.Compare(b.Writes, a.Writes), bytes.Compare(a.Name, b.Name))
	})
	return found[:min(len(found), maxHotNames)]
}

// scramble returns a deterministic pseudorandom number for i.
func scramble(i int64) int64 { return int64(uint64(i+1) * 0x9E3779B97F4A7C15 >> 33) }

// hotKeyFinder finds the keys and prefixes with at least minWrites writes.
type hotKeyFinder struct {
	minWrites int
	found     []*inspectpb.Busy
}

// split finds hot names among keys, which are sorted and share their first offset bytes. It returns
// how many keys count for no name.
func (f *hotKeyFinder) split(keys [][]byte, offset, depth int) (rest int) {
	if len(keys) == 0 {
		return 0
	}
	prefix := keys[0][:offset]
	for len(keys) > 0 {
		end, isKeyEnd := segmentEnd(keys[0], offset)
		name, n := keys[0][:end], 1
		for n < len(keys) && bytes.HasPrefix(keys[n], name) {
			if otherEnd, otherIsKeyEnd := segmentEnd(keys[n], offset); otherEnd != end || otherIsKeyEnd != isKeyEnd {
				break
			}
			n++
		}
		switch {
		case n < f.minWrites:
			rest += n
		case isKeyEnd:
			f.add(name, n)
		case depth == maxPrefixDepth:
			rest += n
		default:
			rest += f.split(keys[:n], end, depth+1)
		}
		keys = keys[n:]
	}
	if rest >= f.minWrites {
		f.add(prefix, rest)
		rest = 0
	}
	return rest
}

// add copies name, as keys are valid only with the view.
func (f *hotKeyFinder) add(name []byte, writes int) {
	f.found = append(f.found, &inspectpb.Busy{Name: bytes.Clone(name), Writes: int64(writes)})
}

// segmentEnd returns the end of the key segment at offset: after the next "/", or the key's end.
func segmentEnd(key []byte, offset int) (end int, isKeyEnd bool) {
	if i := bytes.IndexByte(key[offset:], '/'); i >= 0 {
		return offset + i + 1, false
	}
	return len(key), true
}
