// Package keytree holds keys in order, and not the keys themselves: of each key it has a number, and asks its owner for the bytes. A key takes some ten bytes here, however
// long it is, and nearly no pointers, so that the garbage collector passes by.
//
// It is a B-tree whose leaves hold the numbers. The inner nodes hold the beginnings of some keys, just long enough to tell left from right, and how many keys are below each
// child. A leaf holds what all its keys begin with, and the next four bytes of each. So a search asks for the bytes of one key, as a rule: each time it does, it waits for
// memory that is far away. Nodes are copied on write, so that a frozen copy costs O(1). (github.com/tidwall/btree, which holds every other set, keeps each key in its items. There a key of
// 36 bytes takes 82.)
package keytree

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"unsafe"
)

const (
	leafMax  = 64 // slots of a leaf
	innerMax = 32 // children of an inner node
	// heightMax bounds the way from the root to a leaf. A tree grows in height only when its root is full, so 2^32 keys take at most 8 levels.
	heightMax = 16
)

// Tree is a set of keys, each with its number. One goroutine at a time may use it; see Freeze for others.
type Tree struct {
	keyOf func(number uint32) []byte
	root  *node
	size  int
	epoch uint64 // nodes of this epoch are the tree's own, and may be changed in place
}

// node is a leaf if it has no children.
type node struct {
	epoch    uint64
	prefix   string // all keys of a leaf begin with it
	slots    []slot
	children []child
}

// slot is one key. next are the four bytes after the prefix, as a number that has their order. A key that ends before that has zeros there.
type slot struct{ number, next uint32 }

// child is a part of the tree. All its keys are at or above first, and below the next child's first. The first of a node's first child is empty.
type child struct {
	first string
	size  int
	node  *node
}

// New makes an empty tree. keyOf returns the bytes of the key with a number. It must answer for each number that is in the tree, or in a frozen copy that is in use, and
// always the same.
func New(keyOf func(number uint32) []byte) *Tree { return &Tree{keyOf: keyOf, root: &node{}} }

// Freeze returns a copy, which never changes, in O(1). Any number of goroutines may read it.
func (t *Tree) Freeze() *Tree {
	frozen := *t
	t.epoch++
	return &frozen
}

// Len is the number of keys.
func (t *Tree) Len() int { return t.size }

// nextOf is slot.next of a key without its prefix.
func nextOf(rest []byte) (next uint32) {
	if len(rest) >= 4 {
		return binary.BigEndian.Uint32(rest)
	}
	for i := range 4 {
		if next <<= 8; i < len(rest) {
			next |= uint32(rest[i])
		}
	}
	return next
}

// common is how many bytes two keys have in common at their beginning.
func common[A, B string | []byte](a A, b B) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// Get returns the number of key.
func (t *Tree) Get(key []byte) (number uint32, ok bool) {
	n := t.root
	for n.children != nil {
		n = n.children[n.childOf(key)].node
	}
	if !strings.HasPrefix(text(key), n.prefix) {
		return 0, false
	}
	next := nextOf(key[len(n.prefix):])
	for _, s := range n.slots {
		if s.next == next && bytes.Equal(t.keyOf(s.number), key) {
			return s.number, true
		}
	}
	return 0, false
}

// text is b as a string, without copying it.
func text(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// childOf is the child that key belongs to.
func (n *node) childOf(key []byte) int {
	low, high := 1, len(n.children) // the first child at or after low whose first is above key
	for low < high {
		if mid := int(uint(low+high) >> 1); n.children[mid].first <= string(key) {
			low = mid + 1
		} else {
			high = mid
		}
	}
	return low - 1
}

// slotOf is the place of the first slot of a leaf whose key is at or above key.
func (t *Tree) slotOf(n *node, key []byte) int {
	if !strings.HasPrefix(text(key), n.prefix) {
		if text(key) < n.prefix {
			return 0
		}
		return len(n.slots)
	}
	next := nextOf(key[len(n.prefix):])
	low, high := 0, len(n.slots)
	for low < high {
		mid := int(uint(low+high) >> 1)
		s := n.slots[mid]
		if s.next < next || s.next == next && bytes.Compare(t.keyOf(s.number), key) < 0 {
			low = mid + 1
		} else {
			high = mid
		}
	}
	return low
}

// shorten leaves a leaf with the first n bytes of its prefix.
func (n *node) shorten(to int) {
	cut := n.prefix[to:]
	if cut == "" {
		return
	}
	n.prefix = n.prefix[:to]
	for i := range n.slots {
		next := binary.BigEndian.AppendUint32([]byte(cut[:min(len(cut), 4)]), n.slots[i].next)
		n.slots[i].next = binary.BigEndian.Uint32(next)
	}
}

// lengthen gives a leaf the longest prefix that its keys have. Where the string near begins so,
// the two share their memory.
func (t *Tree) lengthen(n *node, near string) {
	first := t.keyOf(n.slots[0].number)
	length := common(first, t.keyOf(n.slots[len(n.slots)-1].number))
	if length == len(n.prefix) {
		return
	}
	if common(first, near) >= length {
		n.prefix = near[:length]
	} else {
		n.prefix = string(first[:length])
	}
	for i := range n.slots {
		n.slots[i].next = nextOf(t.keyOf(n.slots[i].number)[length:])
	}
}

// Rank is the number of keys below key.
func (t *Tree) Rank(key []byte) (rank int) {
	n := t.root
	for n.children != nil {
		at := n.childOf(key)
		for _, c := range n.children[:at] {
			rank += c.size
		}
		n = n.children[at].node
	}
	return rank + t.slotOf(n, key)
}

// At returns the number of the key that has a rank; false where there are not so many.
func (t *Tree) At(rank int) (number uint32, ok bool) {
	if rank >= t.size {
		return 0, false
	}
	n := t.root
	for n.children != nil {
		at := 0
		for ; rank >= n.children[at].size; at++ {
			rank -= n.children[at].size
		}
		n = n.children[at].node
	}
	return n.slots[rank].number, true
}

// own returns a node that may be changed: n itself, or a copy of it.
func (t *Tree) own(n *node) *node {
	if n.epoch == t.epoch {
		return n
	}
	c := &node{epoch: t.epoch, prefix: n.prefix}
	if n.children != nil {
		c.children = append(make([]child, 0, min(len(n.children)+2, innerMax)), n.children...)
	} else {
		c.slots = append(make([]slot, 0, min(len(n.slots)+2, leafMax)), n.slots...)
	}
	return c
}

// Insert enters a key, which must not be there.
func (t *Tree) Insert(key []byte, number uint32) {
	root, right, first := t.insert(t.root, key, number, true)
	t.size++
	if right != nil {
		root = &node{epoch: t.epoch, children: []child{{node: root, size: t.size - right.size()}, {first: first, node: right, size: right.size()}}}
	}
	t.root = root
}

// Append is Insert for a key that is greater than all others. Mostly it needs no search, which
// shortens the start of a member with many keys.
func (t *Tree) Append(key []byte, number uint32) {
	leaf := t.root
	for leaf.epoch == t.epoch && leaf.children != nil {
		leaf = leaf.children[len(leaf.children)-1].node
	}
	at := len(leaf.slots)
	fits := leaf.epoch == t.epoch && at > 0 && at+1 < leafMax
	if !fits || !strings.HasPrefix(text(key), leaf.prefix) {
		t.Insert(key, number)
		return
	}
	leaf.slots = insertSlot(leaf.slots, at, slot{number, nextOf(key[len(leaf.prefix):])})
	t.size++
	for n := t.root; n != leaf; n = n.children[len(n.children)-1].node {
		n.children[len(n.children)-1].size++
	}
}

// size is the number of keys below the node.
func (n *node) size() (sum int) {
	for _, c := range n.children {
		sum += c.size
	}
	return sum + len(n.slots)
}

// insert enters a key below n. It returns n's successor and, where that was full, the new node to its right with its first. edge says that nothing is to the right of n: keys that
// come in order then fill each node, instead of leaving all of them half full.
func (t *Tree) insert(n *node, key []byte, number uint32, edge bool) (left, right *node, first string) {
	n = t.own(n)
	if n.children == nil {
		if len(n.slots) == 0 {
			n.prefix = string(key)
		}
		n.shorten(common(key, n.prefix))
		at := t.slotOf(n, key)
		n.slots = insertSlot(n.slots, at, slot{number, nextOf(key[len(n.prefix):])})
		if len(n.slots) < leafMax {
			return n, nil, ""
		}
		half := leafMax / 2
		if edge && at == len(n.slots)-1 {
			half = at
		}
		right = &node{epoch: t.epoch, prefix: n.prefix, slots: slices.Clone(n.slots[half:])}
		n.slots = slices.Clone(n.slots[:half])
		first = between(t.keyOf(n.slots[half-1].number), t.keyOf(right.slots[0].number))
		t.lengthen(n, first)
		t.lengthen(right, first)
		return n, right, first
	}
	at := n.childOf(key)
	edge = edge && at == len(n.children)-1
	l, r, rFirst := t.insert(n.children[at].node, key, number, edge)
	n.children[at].node = l
	n.children[at].size++
	if r == nil {
		return n, nil, ""
	}
	size := r.size()
	n.children[at].size -= size
	n.children = slices.Insert(n.children, at+1, child{first: rFirst, size: size, node: r})
	if len(n.children) < innerMax {
		return n, nil, ""
	}
	half := innerMax / 2
	if edge {
		half = len(n.children) - 1
	}
	right = &node{epoch: t.epoch, children: slices.Clone(n.children[half:])}
	first, right.children[0].first = right.children[0].first, ""
	n.children = slices.Clone(n.children[:half])
	return n, right, first
}

// insertSlot is slices.Insert that takes room for a few slots more at a time, not for twice as many.
func insertSlot(slots []slot, at int, s slot) []slot {
	if len(slots) == cap(slots) {
		slots = append(make([]slot, 0, min(len(slots)+8, leafMax)), slots...)
	}
	return slices.Insert(slots, at, s)
}

// between is the shortest string above low and not above high.
func between(low, high []byte) string {
	return string(high[:common(low, high)+1])
}

// Delete takes a key out, and returns its number. It returns false where the key is not there.
func (t *Tree) Delete(key []byte) (number uint32, ok bool) {
	number, ok = t.Get(key)
	if !ok {
		return 0, false
	}
	t.root = t.remove(t.root, key, number)
	t.size--
	for len(t.root.children) == 1 {
		t.root = t.root.children[0].node
	}
	return number, true
}

// remove takes out a key that is below n, and returns n's successor.
func (t *Tree) remove(n *node, key []byte, number uint32) *node {
	n = t.own(n)
	if n.children == nil {
		at := slices.IndexFunc(n.slots, func(s slot) bool { return s.number == number })
		n.slots = slices.Delete(n.slots, at, at+1)
		return n
	}
	at := n.childOf(key)
	c := &n.children[at]
	c.node = t.remove(c.node, key, number)
	c.size--
	switch {
	case c.size == 0:
		n.children = slices.Delete(n.children, at, at+1)
		if at == 0 && len(n.children) > 0 {
			n.children[0].first = ""
		}
	case len(c.node.slots) < leafMax/4 && len(c.node.children) < innerMax/4:
		t.join(n, at)
	}
	return n
}

// join puts a child that has become small together with the one beside it, if both fit well into one node.
func (t *Tree) join(n *node, at int) {
	if at == len(n.children)-1 {
		at--
	}
	if at < 0 {
		return
	}
	l, r := &n.children[at], &n.children[at+1]
	if len(l.node.slots)+len(r.node.slots) > leafMax*3/4 || len(l.node.children)+len(r.node.children) > innerMax*3/4 {
		return
	}
	l.node = t.own(l.node)
	if len(r.node.slots) > 0 {
		right := t.own(r.node)
		same := common(l.node.prefix, right.prefix)
		l.node.shorten(same)
		right.shorten(same)
		l.node.slots = append(l.node.slots, right.slots...)
	}
	if old := len(l.node.children); old > 0 {
		l.node.children = append(l.node.children, r.node.children...)
		l.node.children[old].first = r.first
	}
	l.size += r.size
	n.children = slices.Delete(n.children, at+1, at+2)
}

// Iterator goes over a tree in order. The tree must not change meanwhile.
type Iterator struct {
	path  [heightMax]step // from the root to the leaf's parent
	depth int
	leaf  *node
	at    int // the next slot
	ahead bool
}

type step struct {
	node *node
	at   int
}

// From begins at the first key that is at or above key.
func (t *Tree) From(key []byte) (it Iterator) {
	n := t.root
	for n.children != nil {
		at := n.childOf(key)
		it.path[it.depth] = step{n, at}
		it.depth++
		n = n.children[at].node
	}
	it.leaf, it.at = n, t.slotOf(n, key)
	return it
}

// Ahead says that very many keys will be gone over: then the memory of some leaves is fetched together,
// as the processor waits long for each.
func (it *Iterator) Ahead() {
	it.ahead = true
	it.fetch()
}

// leafLine is how many slots a line of the processor's cache has.
const leafLine = 8

// fetch touches the leaves that come next and have the same parent.
//
//go:noinline
func (it *Iterator) fetch() (sum int) {
	if it.depth == 0 {
		return 0
	}
	last := it.path[it.depth-1]
	leaves := last.node.children[last.at:]
	for i := range leaves {
		sum += len(leaves[i].node.slots)
	}
	for i := range leaves {
		slots := leaves[i].node.slots
		for j := 0; j < len(slots); j += leafLine {
			sum += int(slots[j].number)
		}
	}
	return sum
}

// Next returns the number of the next key; false at the end.
func (it *Iterator) Next() (number uint32, ok bool) {
	for it.at == len(it.leaf.slots) {
		if !it.nextLeaf() {
			return 0, false
		}
	}
	it.at++
	return it.leaf.slots[it.at-1].number, true
}

// Some is Next for several keys: it fills numbers from its beginning, and returns how many there are. It
// is 0 at the end only.
func (it *Iterator) Some(numbers []uint32) (n int) {
	for it.at == len(it.leaf.slots) {
		if !it.nextLeaf() {
			return 0
		}
	}
	slots := it.leaf.slots[it.at:]
	for n < len(slots) && n < len(numbers) {
		numbers[n] = slots[n].number
		n++
	}
	it.at += n
	return n
}

func (it *Iterator) nextLeaf() bool {
	up := it.depth - 1
	for up >= 0 && it.path[up].at == len(it.path[up].node.children)-1 {
		up--
	}
	if up < 0 {
		return false
	}
	it.path[up].at++
	n := it.path[up].node.children[it.path[up].at].node
	for up++; up < it.depth; up++ {
		it.path[up] = step{node: n}
		n = n.children[0].node
	}
	it.leaf, it.at = n, 0
	if it.ahead && it.path[it.depth-1].at == 0 {
		it.fetch()
	}
	return true
}
