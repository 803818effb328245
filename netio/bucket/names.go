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

// form is how an object is stored.
type form struct{ compressed, encrypted bool }

// formOf leaves database files as they are, so that etcdutl takes them.
func formOf(name string, encrypted bool) form {
	return form{compressed: !strings.HasSuffix(name, ".db"), encrypted: encrypted}
}

func (f form) key(name string) string {
	if f.compressed {
		name += compressedSuffix
	}
	if f.encrypted {
		name += encryptedSuffix
	}
	return name
}

// nameOf is false for what others have put into the store.
func nameOf(key string) (name string, ours bool) {
	name, encrypted := strings.CutSuffix(key, encryptedSuffix)
	name = strings.TrimSuffix(name, compressedSuffix)
	return name, validName(name) && formOf(name, encrypted).key(name) == key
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

// sorter is given keys in their order, and tells names in theirs, each once. The two differ: "a"
// comes before "a-b", but "a.zst" behind "a-b.zst".
type sorter struct {
	prefix, after string
	visit         func(name string, stored int64) bool

	held    []listed // in the order of names
	stopped bool
}

type listed struct {
	name   string
	stored int64
}

func (s *sorter) add(key string, size int64) bool {
	if name, ours := nameOf(key); ours && name > s.after && strings.HasPrefix(name, s.prefix) {
		at, there := slices.BinarySearchFunc(s.held, name, func(l listed, name string) int {
			return strings.Compare(l.name, name)
		})
		if !there {
			s.held = slices.Insert(s.held, at, listed{name, size})
		}
	}
	// A later key has an earlier name only if this key begins with that name.
	least := 1
	for least < len(key) && key[least:] >= compressedSuffix+encryptedSuffix {
		least++
	}
	for !s.stopped && len(s.held) > 0 && s.held[0].name < key[:min(least, len(key))] {
		s.tell()
	}
	return !s.stopped
}

func (s *sorter) flush() {
	for !s.stopped && len(s.held) > 0 {
		s.tell()
	}
}

func (s *sorter) tell() {
	s.stopped = !s.visit(s.held[0].name, s.held[0].stored)
	s.held = s.held[1:]
}
