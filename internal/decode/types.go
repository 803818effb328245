package decode

import (
	_ "embed"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
)

// typesText has a line for each Kubernetes struct, with its name and fields.
//
//	apps/v1.Deployment,1 metadata meta/v1.ObjectMeta,2 spec .DeploymentSpec
//
// A field has its protobuf number, its JSON name ("-" if inline), and its type. That is a struct,
// of the same apiVersion if it starts with a dot, or a type that writer.value knows. The type's
// prefix is [] for a list, {} for a map, or ? if JSON omits the zero value.
//
//go:embed types.txt
var typesText string

// shape is a field's cardinality.
type shape uint8

const (
	single   shape = iota
	omitZero       // single, and omitted if 0, false or empty
	list
	mapping
)

// field is a field of a struct.
type field struct {
	name  string // empty for an inline struct
	shape shape
	typ   string
}

// message maps field numbers to a struct's fields.
type message map[protowire.Number]field

// types maps names to structs, and is parsed on first use. With sync.OnceValue the linker would
// keep the table in programs that decode nothing, such as the playground.
var types struct {
	once   sync.Once
	byName map[string]message
}

// lookupMessage returns the named struct, or nil.
func lookupMessage(name string) message {
	types.once.Do(func() {
		types.byName = map[string]message{}
		for line := range strings.Lines(typesText) {
			name, m := parseMessage(strings.TrimSpace(line))
			types.byName[name] = m
		}
	})
	return types.byName[name]
}

func parseMessage(line string) (name string, m message) {
	parts := strings.Split(line, ",")
	name, m = parts[0], message{}
	pkg := name[:strings.LastIndexByte(name, '.')]
	for _, part := range parts[1:] {
		words := strings.Fields(part)
		number, _ := strconv.Atoi(words[0]) // the table is embedded
		f := field{name: strings.TrimPrefix(words[1], "-")}
		f.typ = strings.TrimLeft(words[2], "?[]{}")
		switch words[2][0] {
		case '?':
			f.shape = omitZero
		case '[':
			f.shape = list
		case '{':
			f.shape = mapping
		}
		if f.typ[0] == '.' {
			f.typ = pkg + f.typ
		}
		m[protowire.Number(number)] = f
	}
	return name, m
}
