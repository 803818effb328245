package watch

import "github.com/cespare/xxhash/v2"

// tree is an interval tree that finds the ranges containing a key. It is a treap, ordered by start
// and then by end. Its priorities are hashes of the ranges, so its shape depends only on its
// contents.
type tree struct {
	root *node
	len  int
}

type node struct {
	set         rangeSet
	priority    uint64
	maxEnd      span // the span in this subtree that ends last
	left, right *node
}

// appendContaining appends the sets of all ranges that contain key, in range order.
func (t *tree) appendContaining(dst []*rangeSet, key []byte) []*rangeSet {
	return t.root.appendContaining(dst, key)
}

func (n *node) appendContaining(dst []*rangeSet, key []byte) []*rangeSet {
	for n != nil && (n.maxEnd.open || string(key) < n.maxEnd.end) {
		dst = n.left.appendContaining(dst, key)
		if string(key) < n.set.span.start {
			return dst // the right subtree starts even later
		}
		if n.set.span.contains(key) {
			dst = append(dst, &n.set)
		}
		n = n.right
	}
	return dst
}

// get returns the set of a range, and creates it if needed.
func (t *tree) get(s span) *rangeSet {
	n := t.root
	for n != nil {
		c := compareSpans(s, n.set.span)
		if c == 0 {
			return &n.set
		}
		if c < 0 {
			n = n.left
		} else {
			n = n.right
		}
	}
	n = &node{set: *newRangeSet(s), priority: priorityOf(s), maxEnd: s}
	t.root = t.root.insert(n)
	t.len++
	return &n.set
}

func priorityOf(s span) uint64 {
	var d xxhash.Digest
	d.Reset()
	_, _ = d.WriteString(s.start)
	_, _ = d.WriteString("\x00")
	_, _ = d.WriteString(s.end)
	return d.Sum64()
}

func (n *node) insert(added *node) *node {
	if n == nil {
		return added
	}
	if added.priority > n.priority {
		added.left, added.right = n.split(added.set.span)
		added.update()
		return added
	}
	if compareSpans(added.set.span, n.set.span) < 0 {
		n.left = n.left.insert(added)
	} else {
		n.right = n.right.insert(added)
	}
	if compareEnds(added.set.span, n.maxEnd) > 0 { // update would also load the other child
		n.maxEnd = added.set.span
	}
	return n
}

// split divides a subtree into the ranges before and after s, which must not be in it.
func (n *node) split(s span) (before, after *node) {
	if n == nil {
		return nil, nil
	}
	if compareSpans(n.set.span, s) < 0 {
		n.right, after = n.right.split(s)
		before = n
	} else {
		before, n.left = n.left.split(s)
		after = n
	}
	n.update()
	return before, after
}

// remove deletes a range, which must exist.
func (t *tree) remove(s span) {
	t.root = t.root.remove(s)
	t.len--
}

func (n *node) remove(s span) *node {
	switch c := compareSpans(s, n.set.span); {
	case c < 0:
		n.left = n.left.remove(s)
	case c > 0:
		n.right = n.right.remove(s)
	default:
		return join(n.left, n.right)
	}
	if n.maxEnd == s {
		n.update()
	}
	return n
}

// join merges two subtrees. All ranges in a must precede those in b.
func join(a, b *node) *node {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	case a.priority > b.priority:
		a.right = join(a.right, b)
		a.update()
		return a
	}
	b.left = join(a, b.left)
	b.update()
	return b
}

func (n *node) update() {
	n.maxEnd = n.set.span
	for _, child := range [...]*node{n.left, n.right} {
		if child != nil && compareEnds(child.maxEnd, n.maxEnd) > 0 {
			n.maxEnd = child.maxEnd
		}
	}
}
