package call

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
)

const (
	// maxSampledWrites is about how many writes are looked at. If there were more, the others are taken to
	// be like these: so the answer never takes long.
	maxSampledWrites = 4096
	// hotShareDivisor: what has less than this part of all writes is not named by itself.
	hotShareDivisor = 20
	// maxHotNames is how many prefixes and keys are named at most.
	maxHotNames = 10
	// maxPrefixDepth is how many separators of a key are looked at.
	maxPrefixDepth = 16
)

// hotKeysAndUsers names what most writes after a revision went to: keys, and prefixes that end with "/". A
// write counts for one name only, the longest that has enough of them; the empty prefix has the
// rest. Only keys count that the caller may read.
//
// It also names the users who have made most of these writes. Root is told the addresses of those who don't
// say who they are.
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
		// Clients write the same keys in turn. With even steps it could always be the same one.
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
	b := hotKeyFinder{minWrites: len(keys)/hotShareDivisor + 1}
	if len(keys) > maxHotNames { // not all of them can be named one by one
		b.minWrites = max(b.minWrites, 2)
	}
	b.split(keys, 0, 0)
	for user, writes := range writesByUser {
		users = append(users, &inspectpb.Busy{Name: []byte(user), Writes: writes})
	}
	return topByWrites(b.found, total, samples), topByWrites(users, total, samples)
}

// topByWrites sorts what was counted in looks of all writes, and leaves the busiest.
func topByWrites(found []*inspectpb.Busy, total, samples int64) []*inspectpb.Busy {
	for _, f := range found {
		f.Writes = f.Writes * total / samples
	}
	slices.SortFunc(found, func(a, b *inspectpb.Busy) int {
		return cmp.Or(cmp.Compare(b.Writes, a.Writes), bytes.Compare(a.Name, b.Name))
	})
	return found[:min(len(found), maxHotNames)]
}

// scramble is a number that looks as if chance had chosen it, and is the same each time.
func scramble(i int64) int64 { return int64(uint64(i+1) * 0x9E3779B97F4A7C15 >> 33) }

// hotKeyFinder finds the names that have at least least of some keys.
type hotKeyFinder struct {
	minWrites int
	found     []*inspectpb.Busy
}

// split finds names among keys, which are sorted, and alike in their first at bytes. It returns how
// many keys count for none of them.
func (b *hotKeyFinder) split(keys [][]byte, offset, depth int) (rest int) {
	if len(keys) == 0 {
		return 0
	}
	prefix := keys[0][:offset]
	for len(keys) > 0 {
		end, isKeyEnd := segmentEnd(keys[0], offset)
		name, n := keys[0][:end], 1
		for n < len(keys) && bytes.HasPrefix(keys[n], name) {
			if e, w := segmentEnd(keys[n], offset); e != end || w != isKeyEnd {
				break
			}
			n++
		}
		switch {
		case n < b.minWrites:
			rest += n
		case isKeyEnd:
			b.add(name, n)
		case depth == maxPrefixDepth:
			rest += n
		default:
			rest += b.split(keys[:n], end, depth+1)
		}
		keys = keys[n:]
	}
	if rest >= b.minWrites {
		b.add(prefix, rest)
		rest = 0
	}
	return rest
}

// add keeps a copy: the keys go with the view.
func (b *hotKeyFinder) add(name []byte, writes int) {
	b.found = append(b.found, &inspectpb.Busy{Name: bytes.Clone(name), Writes: int64(writes)})
}

// segmentEnd is where the part of a key ends that begins at at: after the next "/", or with the key.
func segmentEnd(key []byte, offset int) (end int, isKeyEnd bool) {
	if i := bytes.IndexByte(key[offset:], '/'); i >= 0 {
		return offset + i + 1, false
	}
	return len(key), true
}
