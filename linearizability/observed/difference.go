package observed

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Difference is a response field with an unexpected value.
type Difference struct {
	Field     string // such as header.revision, or kvs[a/1].value
	Got, Want string
	// Reason explains Want, for example by a log entry.
	Reason string
	// Revision is the revision that Want comes from, or 0. Key is the field's key, or nil.
	Revision int64
	Key      []byte
}

func (d Difference) String() string {
	text := fmt.Sprintf("%s: got %s, want %s", d.Field, d.Got, d.Want)
	if d.Reason != "" {
		text += " (" + d.Reason + ")"
	}
	return text
}

// absentText is printed for a missing field.
const absentText = "–"

// Differences compares a response with the expected one, field by field. List elements that have
// keys are matched by key.
func Differences(got, want proto.Message) []Difference {
	c := comparison{}
	c.compareMessages("", got.ProtoReflect(), want.ProtoReflect())
	return c.diffs
}

type comparison struct {
	diffs []Difference
	// key and revision belong to the element being compared.
	key      []byte
	revision int64
}

func (c *comparison) add(field, got, want string) {
	c.diffs = append(c.diffs, Difference{Field: field, Got: got, Want: want, Key: c.key, Revision: c.revision})
}

func (c *comparison) compareMessages(path string, got, want protoreflect.Message) {
	if got.Descriptor() != want.Descriptor() {
		c.add(strings.TrimSuffix(path, "."), FormatMessage(got.Interface()),
			FormatMessage(want.Interface()))
		return
	}
	fields := want.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if !got.Has(f) && !want.Has(f) {
			continue
		}
		name := path + strings.TrimPrefix(string(f.Name()), "response_")
		a, b := got.Get(f), want.Get(f)
		switch {
		case f.IsList():
			c.compareLists(name, f, a.List(), b.List())
		case f.IsMap():
			if !a.Equal(b) {
				c.add(name, fieldText(f, a), fieldText(f, b))
			}
		case f.Kind() == protoreflect.MessageKind && got.Has(f) && want.Has(f):
			c.compareMessages(name+".", a.Message(), b.Message())
		case !a.Equal(b):
			c.addField(name, f, got, want)
		}
	}
}

// addField records a differing field. A wrong header revision is explained by the expected
// revision.
func (c *comparison) addField(name string, f protoreflect.FieldDescriptor, got, want protoreflect.Message) {
	text := func(m protoreflect.Message) string {
		if !m.Has(f) && f.HasPresence() {
			return absentText
		}
		return fieldText(f, m.Get(f))
	}
	savedRevision := c.revision
	if name == "header.revision" {
		c.revision = want.Get(f).Int()
	}
	c.add(name, text(got), text(want))
	c.revision = savedRevision
}

func (c *comparison) compareLists(name string, f protoreflect.FieldDescriptor, got, want protoreflect.List) {
	if f.Kind() != protoreflect.MessageKind {
		if !protoreflect.ValueOfList(got).Equal(protoreflect.ValueOfList(want)) {
			c.add(name, fieldText(f, protoreflect.ValueOfList(got)), fieldText(f, protoreflect.ValueOfList(want)))
		}
		return
	}
	if key := f.Message().Fields().ByName("key"); key != nil && key.Kind() == protoreflect.BytesKind {
		c.compareByKey(name, key, got, want)
		return
	}
	for i := range max(got.Len(), want.Len()) {
		path := fmt.Sprintf("%s[%d]", name, i)
		switch {
		case i >= got.Len():
			c.add(path, absentText, FormatMessage(want.Get(i).Message().Interface()))
		case i >= want.Len():
			c.add(path, FormatMessage(got.Get(i).Message().Interface()), absentText)
		default:
			c.compareMessages(path+".", got.Get(i).Message(), want.Get(i).Message())
		}
	}
}

// compareByKey compares lists of key-values with unique keys.
func (c *comparison) compareByKey(name string, key protoreflect.FieldDescriptor, got, want protoreflect.List) {
	defer func(key []byte, revision int64) {
		c.key = key
		c.revision = revision
	}(c.key, c.revision)
	gotByKey := make(map[string]protoreflect.Message)
	for i := range got.Len() {
		gotByKey[string(got.Get(i).Message().Get(key).Bytes())] = got.Get(i).Message()
	}
	wantedKeys, diffsBefore := make(map[string]bool), len(c.diffs)
	for i := range want.Len() {
		m := want.Get(i).Message()
		c.key = m.Get(key).Bytes()
		c.revision = 0
		if f := m.Descriptor().Fields().ByName("mod_revision"); f != nil {
			c.revision = m.Get(f).Int()
		}
		wantedKeys[string(c.key)] = true
		path := name + "[" + FormatKey(c.key) + "]"
		if a := gotByKey[string(c.key)]; a == nil {
			c.add(path, absentText, FormatMessage(m.Interface()))
		} else {
			c.compareMessages(path+".", a, m)
		}
	}
	for i := range got.Len() {
		m := got.Get(i).Message()
		c.key = m.Get(key).Bytes()
		c.revision = 0
		if !wantedKeys[string(c.key)] {
			c.add(name+"["+FormatKey(c.key)+"]", FormatMessage(m.Interface()), absentText)
		}
	}
	if len(c.diffs) > diffsBefore {
		return
	}
	keyOrder := func(l protoreflect.List) string {
		var keys []string
		for i := range l.Len() {
			keys = append(keys, FormatKey(l.Get(i).Message().Get(key).Bytes()))
		}
		return strings.Join(keys, " ")
	}
	if a, b := keyOrder(got), keyOrder(want); a != b {
		c.key = nil
		c.revision = 0
		c.add(name+", in order", a, b)
	}
}
