package table

import "github.com/tidwall/btree"

// btreeDegree is small because the first write to a node after each Freeze copies the node.
const btreeDegree = 16

// rows is the tree that holds a table's rows.
//
// It is an interface to keep builds fast. A package compiles all methods of each generic type that
// it sees in an import. If the B-tree were a field of Table, every importer of the state machine
// would compile it once per row type, which takes seconds. Only newRows names the concrete type.
type rows[T any] interface {
	Len() int
	Get(key T) (row T, ok bool)
	Set(row T) (old T, replaced bool)
	Delete(key T) (old T, ok bool)
	Max() (row T, ok bool)
	Items() []T
	Scan(f func(T) bool)
	Ascend(from T, f func(T) bool)
	// clone returns a copy in O(1).
	clone() rows[T]
	// iter must be used on frozen rows only: after a deletion, an iterator silently skips a row.
	iter() rowIterator[T]
}

type rowIterator[T any] interface {
	Next() bool
	Item() T
}

func newRows[T any](less func(a, b T) bool) rows[T] {
	options := btree.Options{Degree: btreeDegree, NoLocks: true}
	return btreeRows[T]{btree.NewBTreeGOptions(less, options)}
}

// btreeRows implements rows with a copy-on-write B-tree.
type btreeRows[T any] struct{ *btree.BTreeG[T] }

func (r btreeRows[T]) clone() rows[T] { return btreeRows[T]{r.Copy()} }

func (r btreeRows[T]) iter() rowIterator[T] {
	it := r.Iter()
	return &it
}
