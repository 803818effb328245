// Command kinds prints the table by which package decode reads Kubernetes' protobuf. It takes all
// from Kubernetes' Go types and their tags, as Kubernetes' own JSON does. For a newer Kubernetes:
//
//	go get k8s.io/client-go@latest && go mod tidy && go run . > ../types.txt && go test .
//
// The table's format is drawn in ../types.go.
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

// kinds are the types that can be stored: those with an object's metadata.
func kinds() map[schema.GroupVersionKind]reflect.Type {
	all := maps.Clone(scheme.Scheme.AllKnownTypes())
	maps.DeleteFunc(all, func(_ schema.GroupVersionKind, t reflect.Type) bool {
		return !reflect.PointerTo(t).Implements(reflect.TypeFor[meta.Object]())
	})
	return all
}

// customJSON are the types that write their JSON themselves, each with its name in the decoder.
var customJSON = map[reflect.Type]string{
	reflect.TypeFor[meta.Time]():            "time",
	reflect.TypeFor[meta.MicroTime]():       "microtime",
	reflect.TypeFor[meta.Duration]():        "duration",
	reflect.TypeFor[meta.FieldsV1]():        "json",
	reflect.TypeFor[runtime.RawExtension](): "json",
	reflect.TypeFor[resource.Quantity]():    "quantity",
	reflect.TypeFor[intstr.IntOrString]():   "intorstring",
}

// table collects the structs that the kinds lead to.
type table struct {
	versions map[string]string // the apiVersion of each Go package that has kinds
	lines    map[string]string // by the name of the type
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

// packageName is what stands before the dot in the name of a struct.
func (tb table) packageName(t reflect.Type) string {
	if version, ok := tb.versions[t.PkgPath()]; ok {
		return version
	}
	return path.Base(path.Dir(t.PkgPath())) + "/" + path.Base(t.PkgPath())
}

// addStruct adds a struct and all that it leads to, and returns its name.
func (tb table) addStruct(t reflect.Type) string {
	name := tb.packageName(t) + "." + t.Name()
	if _, seen := tb.lines[name]; seen {
		return name
	}
	tb.lines[name] = "" // it may lead to itself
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

// jsonName is the name that encoding/json gives a field; "-": it is inline.
func jsonName(f reflect.StructField) string {
	switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
	case name == "-":
		log.Fatalf("the field %s is stored, but has no JSON: teach the decoder that", f.Name)
	case name != "":
		return name
	case f.Anonymous:
		return "-"
	}
	return f.Name
}

// fieldType is the type of a field, with the mark of its shape.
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

// isMessage says whether protobuf has a message for the type.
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
	log.Fatalf("the JSON of %v is not known: add it to ownJSON, and to ../protobuf.go", t)
	return ""
}
