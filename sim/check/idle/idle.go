// Package idle finds the flags, queues and pools of a member that are not at their idle value.
//
// A flag that an error path leaves set stops a background task for good, and an entry that nothing
// removes is a leak. Neither fails a request within a short run. So this package reads the member's
// memory by reflection, and fields.txt lists the fields that must return to zero.
package idle

import (
	"container/list"
	_ "embed"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unsafe"
)

//go:embed fields.txt
var fieldList string

// Fields are the names, as package.Type.field, of the fields that are zero or empty when idle.
var Fields = func() (names []string) {
	for line := range strings.Lines(fieldList) {
		if scope, fields, ok := strings.Cut(line, ":"); ok && !strings.HasPrefix(line, "#") {
			for _, field := range strings.Fields(fields) {
				names = append(names, scope+"."+field)
			}
		}
	}
	return names
}()

// Busy returns those of Fields that are set in any object that the roots reach, sorted.
func Busy(roots ...any) []string {
	w := walker{seen: map[address]bool{}, busy: map[string]bool{}}
	for _, root := range roots {
		w.walk(reflect.ValueOf(root))
	}
	return slices.Sorted(maps.Keys(w.busy))
}

type walker struct {
	seen map[address]bool
	busy map[string]bool
}

// address has a type, because a struct and its first field share a pointer.
type address struct {
	reflect.Type
	at unsafe.Pointer
}

func (w *walker) walk(v reflect.Value) {
	if !v.IsValid() || !mayLeadToFields(v.Type()) {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		if at := (address{v.Type(), v.UnsafePointer()}); !w.seen[at] {
			w.seen[at] = true
			w.walk(v.Elem())
		}
	case reflect.Interface:
		w.walk(v.Elem())
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			w.walk(v.Index(i))
		}
	case reflect.Map:
		for entries := v.MapRange(); entries.Next(); {
			w.walk(entries.Value())
		}
	case reflect.Struct:
		for _, f := range layoutOf(v.Type()) {
			field := v.Field(f.index)
			if f.name != "" && isSet(field) {
				w.busy[f.name] = true
			}
			if f.descend {
				w.walk(field)
			}
		}
	}
}

func isSet(v reflect.Value) bool {
	switch {
	case v.Kind() == reflect.Slice || v.Kind() == reflect.Map:
		return v.Len() > 0
	case v.Type() == reflect.TypeFor[list.List]():
		return v.FieldByName("len").Int() > 0
	}
	return !v.IsZero()
}

// mayLeadToFields stops the walk at the simulator's ports, the stored data and other modules.
func mayLeadToFields(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return mayLeadToFields(t.Elem())
	case reflect.Struct:
		return t.PkgPath() == "" || strings.HasPrefix(t.PkgPath(), "github.com/detcd/detcd/node")
	}
	return t.Kind() == reflect.Interface
}

// field is a struct's field that is listed, under name, or must be descended into.
type field struct {
	index   int
	name    string
	descend bool
}

// layouts caches layoutOf. A process runs one simulation at a time.
var layouts = map[reflect.Type][]field{}

func layoutOf(t reflect.Type) []field {
	fields, known := layouts[t]
	if known {
		return fields
	}
	scope, _, _ := strings.Cut(t.String(), "[") // without type arguments
	for i := range t.NumField() {
		f := field{index: i, descend: mayLeadToFields(t.Field(i).Type)}
		if name := scope + "." + t.Field(i).Name; slices.Contains(Fields, name) {
			f.name = name
		}
		if f.name != "" || f.descend {
			fields = append(fields, f)
		}
	}
	layouts[t] = fields
	return fields
}
