package decode

import (
	"iter"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Path identifies a field. A step is `.name`, `["odd name"]`, `[2]`, or `[name=web]` for the list
// item with this name. Unusual names are quoted as in Go, so a path is always printable.
type Path []string

func (p Path) String() string { return strings.TrimPrefix(strings.Join(p, ""), ".") }

// Change is a field that differs. Before and After are each a string, a json.Number, a bool, nil,
// an empty map or slice, or Absent.
type Change struct {
	Path          Path // valid until the next change is yielded
	Before, After any
}

// Absent represents a missing field or tree.
type Absent struct{}

// Changes yields the fields that differ between two trees from Read, sorted by name.
func Changes(before, after any) iter.Seq[Change] {
	return func(yield func(Change) bool) { compare(nil, before, after, yield) }
}

// pair holds corresponding subtrees of both trees.
type pair struct {
	step          string
	before, after any
}

// compare yields the changes at and below a path. It returns false if yield does.
func compare(path Path, before, after any, yield func(Change) bool) bool {
	absent := before == Absent{} || after == Absent{}
	if !hasChildren(before) && !hasChildren(after) {
		return reflect.DeepEqual(before, after) || yield(Change{path, before, after})
	}
	if !absent && reflect.TypeOf(before) != reflect.TypeOf(after) {
		return compare(path, before, Absent{}, yield) && compare(path, Absent{}, after, yield)
	}
	for _, p := range slices.Concat(fieldPairs(before, after), itemPairs(before, after)) {
		if !compare(append(path, p.step), p.before, p.after, yield) {
			return false
		}
	}
	return true
}

func hasChildren(tree any) bool {
	object, _ := tree.(map[string]any)
	items, _ := tree.([]any)
	return len(object)+len(items) > 0
}

// fieldPairs pairs the fields of two objects.
func fieldPairs(before, after any) (pairs []pair) {
	a, _ := before.(map[string]any)
	b, _ := after.(map[string]any)
	names := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		step := "." + name
		if quoted := quoteIfNeeded(name); quoted != name {
			step = "[" + quoted + "]"
		}
		pairs = append(pairs, pair{step, fieldOrAbsent(a, name), fieldOrAbsent(b, name)})
	}
	return pairs
}

func fieldOrAbsent(object map[string]any, name string) any {
	if value, ok := object[name]; ok {
		return value
	}
	return Absent{}
}

// itemPairs pairs the items of two lists, by name if they have one, as containers and conditions
// do. So an inserted item does not make all later ones differ.
func itemPairs(before, after any) (pairs []pair) {
	a, _ := before.([]any)
	b, _ := after.([]any)
	for _, key := range []string{"name", "type"} {
		if pairs, ok := namedPairs(a, b, key); ok {
			return pairs
		}
	}
	for len(a) > 0 && len(b) > 0 && reflect.DeepEqual(a[len(a)-1], b[len(b)-1]) {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	for i := range max(len(a), len(b)) {
		p := pair{"[" + strconv.Itoa(i) + "]", Absent{}, Absent{}}
		if i < len(a) {
			p.before = a[i]
		}
		if i < len(b) {
			p.after = b[i]
		}
		pairs = append(pairs, p)
	}
	return pairs
}

// namedPairs pairs items by a field. ok is false if the field is missing or not unique, or if the
// order has changed, which the pairs would hide.
func namedPairs(a, b []any, key string) (pairs []pair, ok bool) {
	namesA, byNameA := indexByName(a, key)
	namesB, byNameB := indexByName(b, key)
	if len(byNameA) != len(a) || len(byNameB) != len(b) {
		return nil, false
	}
	for len(namesA)+len(namesB) > 0 {
		var name string
		switch {
		case len(namesA) > 0 && byNameB[namesA[0]] == nil:
			name, namesA = namesA[0], namesA[1:]
		case byNameA[namesB[0]] == nil:
			name, namesB = namesB[0], namesB[1:]
		case namesA[0] == namesB[0]:
			name, namesA, namesB = namesA[0], namesA[1:], namesB[1:]
		default:
			return nil, false
		}
		step := "[" + key + "=" + quoteIfNeeded(name) + "]"
		pairs = append(pairs, pair{step, fieldOrAbsent(byNameA, name), fieldOrAbsent(byNameB, name)})
	}
	return pairs, true
}

// indexByName indexes the items that have a string in the field key.
func indexByName(items []any, key string) (names []string, byName map[string]any) {
	byName = map[string]any{}
	for _, item := range items {
		object, _ := item.(map[string]any)
		if name, ok := object[key].(string); ok {
			names, byName[name] = append(names, name), item
		}
	}
	return names, byName
}

// quoteIfNeeded quotes a name unless it has only letters, digits, - and _.
func quoteIfNeeded(name string) string {
	const plainChars = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
	if name == "" || strings.TrimLeft(name, plainChars) != "" {
		return strconv.Quote(name)
	}
	return name
}
