// Command kinds prints the table with which package decode reads Kubernetes' protobuf. It derives
// the table from Kubernetes' Go types and their tags, as Kubernetes' JSON encoding does. To update
// it:
//
//	go get k8s.io/client-go@latest && go mod tidy && go run . > ../types.txt && go test .
//
// ../types.go describes the table's format.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/kubernetes/scheme"
)

func main() {
	fmt.Print(makeTable())
}

// kinds returns the types that can be stored: those with object metadata.
func kinds() map[schema.GroupVersionKind]reflect.Type {
	all := maps.Clone(scheme.Scheme.AllKnownTypes())
	maps.DeleteFunc(all, func(_ schema.GroupVersionKind, t reflect.Type) bool {
		return !reflect.PointerTo(t).Implements(reflect.TypeFor[meta.Object]())
	})
	return all
}

// customJSON maps the types with their own JSON encoding to their names in the decoder.
var customJSON = map[reflect.Type]string{
	reflect.TypeFor[meta.Time]():            "time",
	reflect.TypeFor[meta.MicroTime]():       "microtime",
	reflect.TypeFor[meta.Duration]():        "duration",
	reflect.TypeFor[meta.FieldsV1]():        "json",
	reflect.TypeFor[runtime.RawExtension](): "json",
	reflect.TypeFor[resource.Quantity]():    "quantity",
	reflect.TypeFor[intstr.IntOrString]():   "intorstring",
}

// table collects the structs that are reachable from the kinds.
type table struct {
	versions map[string]string // the apiVersion of each Go package that has kinds
	lines    map[string]string // by type name
}

func makeTable() string {
	tb := table{versions: map[string]string{}, lines: map[string]string{}}
	for kind, t := range kinds() {
		if kind.Kind != t.Name() {
			log.Fatalf("the decoder would not find the kind %v: its type is named %v", kind, t)
		}
		tb.versions[t.PkgPath()] = kind.GroupVersion().String()
	}
	for _, t := range kinds() {
		tb.addStruct(t)
	}
	return strings.Join(slices.Sorted(maps.Values(tb.lines)), "")
}

// packageName returns the part of a struct's name before the dot.
func (tb table) packageName(t reflect.Type) string {
	if version, ok := tb.versions[t.PkgPath()]; ok {
		return version
	}
	return path.Base(path.Dir(t.PkgPath())) + "/" + path.Base(t.PkgPath())
}

// addStruct adds a struct and all reachable ones, and returns its name.
func (tb table) addStruct(t reflect.Type) string {
	name := tb.packageName(t) + "." + t.Name()
	if _, seen := tb.lines[name]; seen {
		return name
	}
	tb.lines[name] = "" // the type may be recursive
	line := name
	for f := range t.Fields() {
		wire := strings.Split(f.Tag.Get("protobuf"), ",")
		if len(wire) < 2 || f.Type == reflect.TypeFor[meta.TypeMeta]() && isKind(t) {
			continue // not stored, or stored in front of the object
		}
		line += fmt.Sprintf(",%s %s %s", wire[1], jsonName(f), tb.fieldType(tb.packageName(t), f))
	}
	tb.lines[name] = line + "\n"
	return name
}

func isKind(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[runtime.Object]())
}

// jsonName returns a field's name in encoding/json, or "-" if it is inline.
func jsonName(f reflect.StructField) string {
	switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
	case name == "-":
		log.Fatalf("the field %s is stored, but has no JSON: the decoder needs support for that", f.Name)
	case name != "":
		return name
	case f.Anonymous:
		return "-"
	}
	return f.Name
}

// fieldType returns a field's type, with its shape prefix.
func (tb table) fieldType(pkg string, f reflect.StructField) string {
	t, shape := f.Type, ""
	switch {
	case t.Kind() == reflect.Pointer:
		t = t.Elem()
	case t.Kind() == reflect.Map:
		t, shape = t.Elem(), "{}"
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8 && !isMessage(t):
		t, shape = t.Elem(), "[]"
	case t.Kind() != reflect.Struct && strings.Contains(f.Tag.Get("json"), ",omit"):
		shape = "?"
	}
	name := tb.typeName(t)
	if strings.HasPrefix(name, pkg+".") {
		name = name[len(pkg):]
	}
	return shape + name
}

// isMessage reports whether the type is a protobuf message.
func isMessage(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[interface{ Marshal() ([]byte, error) }]())
}

func (tb table) typeName(t reflect.Type) string {
	if name, ok := customJSON[t]; ok {
		return name
	}
	switch kind := t.Kind(); {
	case reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()):
	case kind == reflect.Struct:
		return tb.addStruct(t)
	case kind == reflect.String, kind == reflect.Bool:
		return kind.String()
	case kind == reflect.Int32, kind == reflect.Int64:
		return "int"
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "bytes"
	case kind == reflect.Slice && t.Elem().Kind() == reflect.String && isMessage(t):
		return "strings"
	}
	log.Fatalf("the JSON of %v is not known: add it to customJSON, and to ../protobuf.go", t)
	return ""
}
