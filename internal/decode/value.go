package decode

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// Value is a key's decoded value.
type Value struct {
	// Tree is the parsed JSON, if that is an object or a list: maps, slices, strings, json.Number,
	// bools and nil. Kubernetes' protobuf is converted to JSON first.
	Tree any
	// Kubernetes is set if Tree is a Kubernetes object.
	Kubernetes bool
	// Note explains why a Kubernetes value has no Tree, such as encryption.
	Note string
	// Secret is set if the value is sensitive. By default only the Note and, for a Kubernetes
	// object, the Public fields may be shown.
	Secret bool
}

// Read decodes the value of a key.
func Read(key, value []byte) Value {
	stored, binary := Kubernetes(value)
	if stored.Note != "" {
		return Value{Note: stored.Note, Secret: stored.Secret}
	}
	v := Value{Secret: stored.Secret || bytes.Contains(key, []byte("/secrets/"))}
	text := value
	if binary {
		text = stored.JSON
	}
	v.Tree = parse(text)
	if v.Tree == nil {
		if stored.JSON != nil {
			v.Note = "an object of Kubernetes that can't be decoded: it is nested too deeply"
		}
		v.Secret = v.Secret || stored.JSON != nil || mentionsSecretKind(text)
		return v
	}
	object, _ := v.Tree.(map[string]any)
	_, hasVersion := object["apiVersion"].(string)
	kind, hasKind := object["kind"].(string)
	v.Kubernetes = hasVersion && hasKind
	v.Secret = v.Secret || kind == "Secret" || containsSecret(v.Tree)
	return v
}

// parse returns the tree of a JSON object or list. It returns nil for other, oversized or too deep
// input.
func parse(text []byte) (tree any) {
	text = bytes.TrimSpace(text)
	if len(text) == 0 || len(text) > maxJSONBytes || text[0] != '{' && text[0] != '[' {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber() // a float64 would change large integers
	if d.Decode(&tree) != nil || d.InputOffset() != int64(len(text)) {
		return nil
	}
	if anyNode(tree, 0, func(_ any, depth int) bool { return depth > maxDepth }) {
		return nil
	}
	return tree
}

// anyNode reports whether match holds for any node of a tree.
func anyNode(tree any, depth int, match func(node any, depth int) bool) bool {
	if match(tree, depth) {
		return true
	}
	switch tree := tree.(type) {
	case []any:
		return slices.ContainsFunc(tree, func(item any) bool { return anyNode(item, depth+1, match) })
	case map[string]any:
		for _, node := range tree {
			if anyNode(node, depth+1, match) {
				return true
			}
		}
	}
	return false
}

// containsSecret finds a Secret within another object, such as a list or a template. A reference to
// a Secret has that kind, too, but no data.
func containsSecret(tree any) bool {
	return anyNode(tree, 0, func(node any, _ int) bool {
		o, _ := node.(map[string]any)
		return o["kind"] == "Secret" && (o["data"] != nil || o["stringData"] != nil)
	})
}

// mentionsSecretKind finds the kind Secret in YAML, and in invalid JSON.
func mentionsSecretKind(text []byte) bool {
	return bytes.Contains(text, []byte("Secret")) &&
		regexp.MustCompile(`\bkind["']?\s*:\s*["']?Secret\b`).Match(text)
}

// Public reports whether a field of a secret may be shown. It uses an allowlist, so unknown fields
// are hidden. So are annotations: kubectl copies all data into one.
func Public(p Path) bool {
	if len(p) > 1 && p[0] == ".metadata" {
		return slices.Contains(strings.Fields(`.name .generateName .namespace .uid .resourceVersion
			.generation .creationTimestamp .deletionTimestamp .deletionGracePeriodSeconds .labels
			.ownerReferences .finalizers .managedFields`), p[1])
	}
	top := []string{".apiVersion", ".kind", ".type", ".immutable"}
	return len(p) == 1 && slices.Contains(top, p[0])
}

// Managers returns the field managers that wrote a Kubernetes object between two versions. It uses
// managedFields, whose times are in whole seconds.
func Managers(before, after Value) (names []string) {
	known := map[[4]string]bool{}
	for _, entry := range before.managedFields() {
		known[entry] = true
	}
	for _, entry := range after.managedFields() {
		if !known[entry] && entry[0] != "" {
			names = append(names, entry[0])
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// managedFields returns each entry's manager, operation, subresource and time.
func (v Value) managedFields() (entries [][4]string) {
	object, _ := v.Tree.(map[string]any)
	metadata, _ := object["metadata"].(map[string]any)
	list, _ := metadata["managedFields"].([]any)
	for _, item := range list {
		fields, _ := item.(map[string]any)
		var entry [4]string
		for i, name := range []string{"manager", "operation", "subresource", "time"} {
			entry[i], _ = fields[name].(string)
		}
		entries = append(entries, entry)
	}
	return entries
}
