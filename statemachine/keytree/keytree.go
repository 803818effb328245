// Package keytree orders keys without storing them. It stores an id for each key, and calls its
// owner for the bytes. A key of any length takes about ten bytes and almost no pointers, so the
// garbage collector has little to scan. (In github.com/tidwall/btree, which holds the other sets, a
// key of 36 bytes takes 82.)
//
// The tree is a B-tree with the ids in its leaves. An inner node holds the shortest separator and
// the key count of each child. A leaf holds its keys' common prefix, and the next four bytes of
// each. So a search usually fetches only one key, which costs a cache miss. Nodes are copied on
// write, so a frozen copy costs O(1).
package keytree

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"unsafe"
)

const (
	maxLeafSlots = 64
	maxChildren  = 32
	// maxHeight bounds the path from the root to a leaf. The tree grows only when its root is full,
	// so 2^32 keys take at most 8 levels.
	maxHeight = 16
)

// Tree is an ordered set of keys with ids. One goroutine at a time may use it; see Freeze.
type Tree struct {
	keyOf func(id uint32) []byte
	root  *node
	size  int
	epoch uint64 // nodes of this epoch are unshared, and may be changed in place
}

// node is a leaf if it has no children.
type node struct {
	epoch    uint64
	prefix   string // common to all keys of a leaf
	slots    []slot
	children []child
}

// slot is one key. fragment is the four bytes after the prefix, big-endian and padded with zeros.
type slot struct{ id, fragment uint32 }

// child is a subtree. Its keys are at or above lowerBound, and below the next child's. The first
// child's lowerBound is empty.
type child struct {
	lowerBound string
	size       int
	node       *node
}

// New returns an empty tree. keyOf returns the key with an id. Its result must not change while the
// id is in the tree, or in a frozen copy in use.
func New(keyOf func(id uint32) []byte) *Tree { return &Tree{keyOf: keyOf, root: &node{}} }

// Freeze returns an immutable copy in O(1). Any number of goroutines may read it.
func (t *Tree) Freeze() *Tree {
	frozen := *t
	t.epoch++
	return &frozen
}

// Len returns the number of keys.
func (t *Tree) Len() int { return t.size }

// fragmentOf returns the slot.fragment of a key, given the bytes after the prefix.
func fragmentOf(rest []byte) (fragment uint32) {
	if len(rest) >= 4 {
		return binary.BigEndian.Uint32(rest)
	}
	for i := range 4 {
		fragment <<= 8
		if i < len(rest) {
			fragment |= uint32(rest[i])
		}
	}
	return fragment
}

func commonPrefixLen[A, B string | []byte](a A, b B) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// Get returns the id of key.
func (t *Tree) Get(key []byte) (id uint32, ok bool) {
	n := t.root
	for n.children != nil {
		n = n.children[n.findChild(key)].node
	}
	if !strings.HasPrefix(unsafeString(key), n.prefix) {
		return 0, false
	}
	fragment := fragmentOf(key[len(n.prefix):])
	for _, s := range n.slots {
		if s.fragment == fragment && bytes.Equal(t.keyOf(s.id), key) {
			return s.id, true
		}
	}
	return 0, false
}

// unsafeString returns b as a string without copying it.
func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// findChild returns the index of the child that covers key.
func (n *node) findChild(key []byte) int {
	low, high := 1, len(n.children) // search for the first lowerBound above key
	for low < high {
		if mid := int(uint(low+high) >> 1); n.children[mid].lowerBound <= string(key) {
			low = mid + 1
		} else {
			high = mid
		}
	}
	return low - 1
}

// findSlot returns the index of a leaf's first slot whose key is at or above key.
func (t *Tree) findSlot(n *node, key []byte) int {
	if !strings.HasPrefix(unsafeString(key), n.prefix) {
		if unsafeString(key) < n.prefix {
			return 0
		}
		return len(n.slots)
	}
	fragment := fragmentOf(key[len(n.prefix):])
	low, high := 0, len(n.slots)
	for low < high {
		mid := int(uint(low+high) >> 1)
		s := n.slots[mid]
		if s.fragment < fragment || s.fragment == fragment && bytes.Compare(t.keyOf(s.id), key) < 0 {
			low = mid + 1
		} else {
			high = mid
		}
	}
	return low
}

// truncatePrefix shortens a leaf's prefix, and updates its fragments.
func (n *node) truncatePrefix(length int) {
	cut := n.prefix[length:]
	if cut == "" {
		return
	}
	n.prefix = n.prefix[:length]
	for i := range n.slots {
		fragment := binary.BigEndian.AppendUint32([]byte(cut[:min(len(cut), 4)]), n.slots[i].fragment)
		n.slots[i].fragment = binary.BigEndian.Uint32(fragment)
	}
}

// extendPrefix sets a leaf's prefix to the longest common one. It shares candidate's memory if
// possible.
func (t *Tree) extendPrefix(n *node, candidate string) {
	firstKey := t.keyOf(n.slots[0].id)
	length := commonPrefixLen(firstKey, t.keyOf(n.slots[len(n.slots)-1].id))
	if length == len(n.prefix) {
		return
	}
	if commonPrefixLen(firstKey, candidate) >= length {
		n.prefix = candidate[:length]
	} else {
		n.prefix = string(firstKey[:length])
	}
	for i := range n.slots {
		n.slots[i].fragment = fragmentOf(t.keyOf(n.slots[i].id)[length:])
	}
}

// Rank returns the number of keys below key.
func (t *Tree) Rank(key []byte) (rank int) {
	n := t.root
	for n.children != nil {
		pos := n.findChild(key)
		for _, c := range n.children[:pos] {
			rank += c.size
		}
		n = n.children[pos].node
	}
	return rank + t.findSlot(n, key)
}

// At returns the id of the key with a rank, or false if there are too few keys.
func (t *Tree) At(rank int) (id uint32, ok bool) {
	if rank >= t.size {
		return 0, false
	}
	n := t.root
	for n.children != nil {
		pos := 0
		for ; rank >= n.children[pos].size; pos++ {
			rank -= n.children[pos].size
		}
		n = n.children[pos].node
	}
	return n.slots[rank].id, true
}

// mutable returns n, or a copy if n is shared with a frozen tree.
func (t *Tree) mutable(n *node) *node {
	if n.epoch == t.epoch {
		return n
	}
	c := &node{epoch: t.epoch, prefix: n.prefix}
	if n.children != nil {
		c.children = append(make([]child, 0, min(len(n.children)+2, maxChildren)), n.children...)
	} else {
		c.slots = append(make([]slot, 0, min(len(n.slots)+2, maxLeafSlots)), n.slots...)
	}
	return c
}

// Insert adds a key, which must not be in the tree.
func (t *Tree) Insert(key []byte, id uint32) {
	root, right, lowerBound := t.insert(t.root, key, id, true)
	t.size++
	if right != nil {
		root = &node{epoch: t.epoch, children: []child{{node: root, size: t.size - right.size()}, {lowerBound: lowerBound, node: right, size: right.size()}}}
	}
	t.root = root
}

// Append is like Insert for a key above all others. It usually needs no search, which speeds up the
// start of a member with many keys.
func (t *Tree) Append(key []byte, id uint32) {
	leaf := t.root
	for leaf.epoch == t.epoch && leaf.children != nil {
		leaf = leaf.children[len(leaf.children)-1].node
	}
	pos := len(leaf.slots)
	fits := leaf.epoch == t.epoch && pos > 0 && pos+1 < maxLeafSlots
	if !fits || !strings.HasPrefix(unsafeString(key), leaf.prefix) {
		t.Insert(key, id)
		return
	}
	leaf.slots = insertSlot(leaf.slots, pos, slot{id, fragmentOf(key[len(leaf.prefix):])})
	t.size++
	for n := t.root; n != leaf; n = n.children[len(n.children)-1].node {
		n.children[len(n.children)-1].size++
	}
}

// InsertRun is like Insert for keys in ascending order. Neighbors share one search.
func (t *Tree) InsertRun(ids []uint32) {
	for len(ids) > 0 {
		key := t.keyOf(ids[0])
		t.Insert(key, ids[0])
		n := t.insertAfter(t.root, key, "", ids[1:])
		t.size += n
		ids = ids[1+n:]
	}
}

// insertAfter adds the keys that directly follow key in its leaf, as far as they fit, and returns
// their number. key was just inserted, so its path is mutable. end bounds n's keys, or is empty.
func (t *Tree) insertAfter(n *node, key []byte, end string, ids []uint32) (added int) {
	if n.children != nil {
		pos := n.findChild(key)
		if pos+1 < len(n.children) {
			end = n.children[pos+1].lowerBound
		}
		added = t.insertAfter(n.children[pos].node, key, end, ids)
		n.children[pos].size += added
		return added
	}
	pos := t.findSlot(n, key) + 1
	if pos < len(n.slots) {
		end = unsafeString(t.keyOf(n.slots[pos].id))
	}
	var run [maxLeafSlots]slot
	for _, id := range ids[:min(len(ids), maxLeafSlots-1-len(n.slots))] {
		next := t.keyOf(id)
		if end != "" && string(next) >= end || !strings.HasPrefix(unsafeString(next), n.prefix) {
			break
		}
		run[added] = slot{id, fragmentOf(next[len(n.prefix):])}
		added++
	}
	n.slots = slices.Insert(n.slots, pos, run[:added]...)
	return added
}

// size returns the number of keys in the subtree.
func (n *node) size() (sum int) {
	for _, c := range n.children {
		sum += c.size
	}
	return sum + len(n.slots)
}

// insert adds a key below n, and returns n's replacement. If that splits, it also returns the new
// right sibling and its lower bound. rightmost is set on the tree's right edge, where a split
// leaves the left node full, so that ascending inserts waste no space.
func (t *Tree) insert(n *node, key []byte, id uint32, rightmost bool) (left, right *node, lowerBound string) {
	n = t.mutable(n)
	if n.children == nil {
		if len(n.slots) == 0 {
			n.prefix = string(key)
		}
		n.truncatePrefix(commonPrefixLen(key, n.prefix))
		pos := t.findSlot(n, key)
		n.slots = insertSlot(n.slots, pos, slot{id, fragmentOf(key[len(n.prefix):])})
		if len(n.slots) < maxLeafSlots {
			return n, nil, ""
		}
		split := maxLeafSlots / 2
		if rightmost && pos == len(n.slots)-1 {
			split = pos
		}
		right = &node{epoch: t.epoch, prefix: n.prefix, slots: slices.Clone(n.slots[split:])}
		n.slots = slices.Clone(n.slots[:split])
		lowerBound = separator(t.keyOf(n.slots[split-1].id), t.keyOf(right.slots[0].id))
		t.extendPrefix(n, lowerBound)
		t.extendPrefix(right, lowerBound)
		return n, right, lowerBound
	}
	pos := n.findChild(key)
	rightmost = rightmost && pos == len(n.children)-1
	l, r, rBound := t.insert(n.children[pos].node, key, id, rightmost)
	n.children[pos].node = l
	n.children[pos].size++
	if r == nil {
		return n, nil, ""
	}
	size := r.size()
	n.children[pos].size -= size
	n.children = slices.Insert(n.children, pos+1, child{lowerBound: rBound, size: size, node: r})
	if len(n.children) < maxChildren {
		return n, nil, ""
	}
	split := maxChildren / 2
	if rightmost {
		split = len(n.children) - 1
	}
	right = &node{epoch: t.epoch, children: slices.Clone(n.children[split:])}
	lowerBound = right.children[0].lowerBound
	right.children[0].lowerBound = ""
	n.children = slices.Clone(n.children[:split])
	return n, right, lowerBound
}

// insertSlot is like slices.Insert, but grows by a few slots instead of doubling.
func insertSlot(slots []slot, pos int, s slot) []slot {
	if len(slots) == cap(slots) {
		slots = append(make([]slot, 0, min(len(slots)+8, maxLeafSlots)), slots...)
	}
	return slices.Insert(slots, pos, s)
}

// separator returns the shortest string above low and not above high.
func separator(low, high []byte) string {
	return string(high[:commonPrefixLen(low, high)+1])
}

// Delete removes a key and returns its id, or false if the key is not in the tree.
func (t *Tree) Delete(key []byte) (id uint32, ok bool) {
	id, ok = t.Get(key)
	if !ok {
		return 0, false
	}
	t.DeleteRun([]uint32{id})
	return id, true
}

// DeleteRun removes consecutive keys of one leaf, as Iterator.NextBatch returns them.
func (t *Tree) DeleteRun(ids []uint32) {
	t.root = t.remove(t.root, t.keyOf(ids[0]), ids)
	t.size -= len(ids)
	for len(t.root.children) == 1 {
		t.root = t.root.children[0].node
	}
}

// remove removes a run of keys below n, which begins with key, and returns n's replacement.
func (t *Tree) remove(n *node, key []byte, ids []uint32) *node {
	n = t.mutable(n)
	if n.children == nil {
		pos := slices.IndexFunc(n.slots, func(s slot) bool { return s.id == ids[0] })
		n.slots = slices.Delete(n.slots, pos, pos+len(ids))
		return n
	}
	pos := n.findChild(key)
	c := &n.children[pos]
	c.node = t.remove(c.node, key, ids)
	c.size -= len(ids)
	switch {
	case c.size == 0:
		n.children = slices.Delete(n.children, pos, pos+1)
		if pos == 0 && len(n.children) > 0 {
			n.children[0].lowerBound = ""
		}
	case len(c.node.slots) < maxLeafSlots/4 && len(c.node.children) < maxChildren/4:
		t.merge(n, pos)
	}
	return n
}

// merge merges a small child with a sibling, if the result is at most three quarters full.
func (t *Tree) merge(n *node, pos int) {
	if pos == len(n.children)-1 {
		pos--
	}
	if pos < 0 {
		return
	}
	l, r := &n.children[pos], &n.children[pos+1]
	if len(l.node.slots)+len(r.node.slots) > maxLeafSlots*3/4 || len(l.node.children)+len(r.node.children) > maxChildren*3/4 {
		return
	}
	l.node = t.mutable(l.node)
	if len(r.node.slots) > 0 {
		right := t.mutable(r.node)
		shared := commonPrefixLen(l.node.prefix, right.prefix)
		l.node.truncatePrefix(shared)
		right.truncatePrefix(shared)
		l.node.slots = append(l.node.slots, right.slots...)
	}
	if leftLen := len(l.node.children); leftLen > 0 {
		l.node.children = append(l.node.children, r.node.children...)
		l.node.children[leftLen].lowerBound = r.lowerBound
	}
	l.size += r.size
	n.children = slices.Delete(n.children, pos+1, pos+2)
}

// Iterator visits a tree's keys in order. The tree must not change meanwhile.
type Iterator struct {
	path        [maxHeight]pathElem // from the root to the leaf's parent
	depth       int
	leaf        *node
	pos         int // the next slot
	prefetching bool
}

type pathElem struct {
	node  *node
	index int
}

// From returns an iterator at the first key at or above key.
func (t *Tree) From(key []byte) (it Iterator) {
	n := t.root
	for n.children != nil {
		pos := n.findChild(key)
		it.path[it.depth] = pathElem{n, pos}
		it.depth++
		n = n.children[pos].node
	}
	it.leaf, it.pos = n, t.findSlot(n, key)
	return it
}

// EnablePrefetch enables prefetching of leaves for a long scan, so that their cache misses overlap.
func (it *Iterator) EnablePrefetch() {
	it.prefetching = true
	it.prefetch()
}

const slotsPerCacheLine = 8

// prefetch touches the following leaves of the same parent.
//
//go:noinline
func (it *Iterator) prefetch() (sum int) {
	if it.depth == 0 {
		return 0
	}
	last := it.path[it.depth-1]
	leaves := last.node.children[last.index:]
	for i := range leaves {
		sum += len(leaves[i].node.slots)
	}
	for i := range leaves {
		slots := leaves[i].node.slots
		for j := 0; j < len(slots); j += slotsPerCacheLine {
			sum += int(slots[j].id)
		}
	}
	return sum
}

// Next returns the id of the next key, or false at the end.
func (it *Iterator) Next() (id uint32, ok bool) {
	for it.pos == len(it.leaf.slots) {
		if !it.nextLeaf() {
			return 0, false
		}
	}
	it.pos++
	return it.leaf.slots[it.pos-1].id, true
}

// NextBatch fills ids with those of the next keys, and returns their count, which is 0 only at the
// end.
func (it *Iterator) NextBatch(ids []uint32) (n int) {
	for it.pos == len(it.leaf.slots) {
		if !it.nextLeaf() {
			return 0
		}
	}
	slots := it.leaf.slots[it.pos:]
	for n < len(slots) && n < len(ids) {
		ids[n] = slots[n].id
		n++
	}
	it.pos += n
	return n
}

func (it *Iterator) nextLeaf() bool {
	level := it.depth - 1
	for level >= 0 && it.path[level].index == len(it.path[level].node.children)-1 {
		level--
	}
	if level < 0 {
		return false
	}
	it.path[level].index++
	n := it.path[level].node.children[it.path[level].index].node
	for level++; level < it.depth; level++ {
		it.path[level] = pathElem{node: n}
		n = n.children[0].node
	}
	it.leaf = n
	it.pos = 0
	if it.prefetching && it.path[it.depth-1].index == 0 {
		it.prefetch()
	}
	return true
}
