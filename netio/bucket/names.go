package bucket

import (
	"slices"
	"strings"
)

// The key of an object is its name and then the suffixes of its form, in this order.
const (
	compressedSuffix = ".zst"
	encryptedSuffix  = ".age"
)

// objectFormat is how an object is stored.
type objectFormat struct{ compressed, encrypted bool }

// formatOf leaves database files as they are, so that etcdutl takes them.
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

// parseKey is false for what others have put into the store.
func parseKey(key string) (name string, ok bool) {
	name, encrypted := strings.CutSuffix(key, encryptedSuffix)
	name = strings.TrimSuffix(name, compressedSuffix)
	return name, validName(name) && formatOf(name, encrypted).key(name) == key
}

// validName keeps names within their directory, and apart from its uploads.
func validName(name string) bool {
	for part := range strings.SplitSeq(name, "/") {
		if part == "" || part[0] == '.' || strings.ContainsAny(part, `\:`) {
			return false
		}
	}
	return true
}

// nameSorter is given keys in their order, and tells names in theirs, each once. The two differ: "a"
// comes before "a-b", but "a.zst" behind "a-b.zst".
type nameSorter struct {
	prefix, after string
	visit         func(name string, stored int64) bool

	pending []listedObject // in the order of names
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
