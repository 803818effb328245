package archive

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"sort"
	"strings"
)

// A leader continues the last upload that its Raft log records. So the links of a series form a
// tree. A side branch is usually an upload that was never recorded, whose entries were uploaded
// again. It can also be a clone's; only the entries tell the two apart. Either way, the objects on
// one path are from one Raft log.

// LinkID returns the ID of the state at p, reached from the ID prev, or from none. It omits the
// time, so that the copies of a retried upload can replace each other.
func LinkID(prev uint64, p Point, stateHash uint64) uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %d", prev, p.Index, stateHash))
	return max(1, binary.BigEndian.Uint64(sum[:]))
}

// continues reports whether the segment o links to prev. Adjacent entries are not enough: a full
// backup after a gap starts a new path, even if another path ends at the same entry.
func (o Object) continues(prev Object) bool { return o.First == prev.Index+1 && o.Prev == prev.ID }

// WriterName makes a host name fit for an object name. A dot could look like a file type.
func WriterName(host string) string {
	const maxLength = 63
	name := strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || '0' <= r && r <= '9' || r == '-' {
			return r
		}
		return '_'
	}, strings.ToLower(host))
	return name[:min(len(name), maxLength)]
}

// Ancestors yields the full backups and log segments that lead to head, newest first.
// Where a link is broken, it leaves a gap, and continues with the newest earlier object.
func (c *Catalog) Ancestors(head Object) iter.Seq[Object] {
	return func(yield func(Object) bool) {
		for index, id := head.Index, head.ID; index > 0; {
			for _, o := range slices.Backward(endingAt(c.FullBackups, index)) {
				if o.ID == id && !yield(o) {
					return
				}
			}
			segments := endingAt(c.Logs, index)
			i := -1
			for j, o := range segments { // of several copies, the last one was noted
				if o.ID == id && (i < 0 || segments[i] != head) {
					i = j
				}
			}
			if i < 0 {
				earlier := c.newestUpTo(index - 1)
				index = earlier.Index
				id = earlier.ID
				continue
			}
			if !yield(segments[i]) {
				return
			}
			index = segments[i].First - 1
			id = segments[i].Prev
		}
	}
}

// Branch returns the catalog of head and its Ancestors.
func (c *Catalog) Branch(head Object) *Catalog {
	branch := &Catalog{History: c.History, Origin: c.Origin,
		EtcdSnapshots: upTo(c.EtcdSnapshots, head.Index)}
	for o := range c.Ancestors(head) {
		objects := branch.objectsOf(o.Kind)
		*objects = append(*objects, o)
	}
	slices.Reverse(branch.FullBackups)
	slices.Reverse(branch.Logs)
	return branch
}

// Head returns the newest full backup or log segment, or the zero Object.
func (c *Catalog) Head() Object { return c.newestUpTo(c.End().Index) }

// Trunk returns the objects that a restore uses unless the series has forked: the Branch of Head.
// Objects of bucket format 1 have no links, so all that precede the linked ones belong to it.
func (c *Catalog) Trunk() *Catalog {
	trunk := c.Branch(c.Head())
	var unlinkedEnd uint64
	for _, o := range slices.Concat(trunk.FullBackups, trunk.Logs) {
		if o.ID == 0 {
			unlinkedEnd = max(unlinkedEnd, o.Index)
		}
	}
	for _, kind := range []Kind{FullBackup, Log} {
		unlinked := slices.DeleteFunc(slices.Clone(upTo(*c.objectsOf(kind), unlinkedEnd)),
			func(o Object) bool { return o.ID != 0 })
		objects := trunk.objectsOf(kind)
		*objects = append(unlinked, (*objects)[len(upTo(*objects, unlinkedEnd)):]...)
	}
	return trunk
}

// newestUpTo prefers a full backup to a segment with the same end, as it needs no other object.
func (c *Catalog) newestUpTo(index uint64) Object {
	base, segment := last(upTo(c.FullBackups, index)), last(upTo(c.Logs, index))
	if segment.Index > base.Index {
		return segment
	}
	return base
}

func upTo(objects []Object, index uint64) []Object {
	return objects[:sort.Search(len(objects), func(i int) bool { return objects[i].Index > index })]
}

func endingAt(objects []Object, index uint64) []Object {
	return upTo(objects, index)[len(upTo(objects, index-1)):]
}
