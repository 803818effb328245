package bucket

import (
	"slices"
	"strings"
)

// An object's key is its name followed by its format's suffixes, in this order.
const (
	compressedSuffix = ".zst"
	encryptedSuffix  = ".age"
)

// objectFormat describes how an object is stored.
type objectFormat struct{ compressed, encrypted bool }

// formatOf leaves database files uncompressed, so that etcdutl can read them.
func formatOf(name string, encrypted bool) objectFormat {
	return objectFormat{compressed: !strings.HasSuffix(name, ".db"), encrypted: encrypted}
}

func (f objectFormat) key(name string) string {
	if f.compressed {
		name += compressedSuffix
	}
	if f.encrypted {
		name += encryptedSuffix
	}
	return name
}

// parseKey returns a key's object name. ok is false if Put would not use the key, as for other
// programs' files.
func parseKey(key string) (name string, ok bool) {
	name, encrypted := strings.CutSuffix(key, encryptedSuffix)
	name = strings.TrimSuffix(name, compressedSuffix)
	return name, validName(name) && formatOf(name, encrypted).key(name) == key
}

// validName reports whether a name stays inside the root and outside uploadsDir.
func validName(name string) bool {
	for element := range strings.SplitSeq(name, "/") {
		if element == "" || element[0] == '.' || strings.ContainsAny(element, `\:`) {
			return false
		}
	}
	return true
}

// nameSorter receives keys in key order, and visits each name once in name order. The orders
// differ: "a" sorts before "a-b", but "a.zst" after "a-b.zst".
type nameSorter struct {
	prefix, after string
	visit         func(name string, stored int64) bool

	pending []listedObject // sorted by name
	stopped bool
}

type listedObject struct {
	name   string
	stored int64
}

func (s *nameSorter) add(key string, size int64) bool {
	if name, ok := parseKey(key); ok && name > s.after && strings.HasPrefix(name, s.prefix) {
		i, found := slices.BinarySearchFunc(s.pending, name, func(l listedObject, name string) int {
			return strings.Compare(l.name, name)
		})
		if !found {
			s.pending = slices.Insert(s.pending, i, listedObject{name, size})
		}
	}
	// A later key has an earlier name only if this key begins with that name.
	prefixLen := 1
	for prefixLen < len(key) && key[prefixLen:] >= compressedSuffix+encryptedSuffix {
		prefixLen++
	}
	for !s.stopped && len(s.pending) > 0 && s.pending[0].name < key[:min(prefixLen, len(key))] {
		s.visitNext()
	}
	return !s.stopped
}

func (s *nameSorter) flush() {
	for !s.stopped && len(s.pending) > 0 {
		s.visitNext()
	}
}

func (s *nameSorter) visitNext() {
	s.stopped = !s.visit(s.pending[0].name, s.pending[0].stored)
	s.pending = s.pending[1:]
}
