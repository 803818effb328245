package main

import (
	"fmt"
	"go/types"
	"slices"
	"strings"
)

// api describes exported Go names as facts, one line each, such as
//
//	node.Config.Name field string
//
// A change is compatible if all earlier facts still hold. @node.Config refers to a type of this
// module.
type api struct {
	// facts maps each fact to whether it is worth recording; false if another fact implies it.
	facts map[string]bool
	// types are the exported types by name, aliases included, and names is the reverse.
	types map[string]types.Type
	names map[*types.TypeName]string
	// hidden are types without an exported name that the fact being built has mentioned, and
	// visiting are those whose members are being listed.
	hidden, visiting []*types.Named
	// hiddenTypes has the hidden type at each place, such as node.Open#0. Its members are recorded
	// only at its first place, and repeating is set at the others.
	hiddenTypes map[string]*types.Named
	firstPlace  map[string]string
	repeating   bool
}

// describeAPI lists the facts of the importable packages among pkgs.
func describeAPI(pkgs []*types.Package) *api {
	a := &api{
		facts: map[string]bool{},
		types: map[string]types.Type{},
		names: map[*types.TypeName]string{},

		hiddenTypes: map[string]*types.Named{},
		firstPlace:  map[string]string{},
	}
	var exported []types.Object
	slices.SortFunc(pkgs, func(p, q *types.Package) int { return strings.Compare(p.Path(), q.Path()) })
	for _, p := range pkgs {
		if p.Name() == "main" || strings.Contains(p.Path()+"/", "/internal/") {
			continue
		}
		for _, name := range p.Scope().Names() {
			if o := p.Scope().Lookup(name); o.Exported() {
				exported = append(exported, o)
				a.nameType(o)
			}
		}
	}
	for _, o := range exported {
		a.addObject(qualified(o), o)
	}
	return a
}

func qualified(o types.Object) string {
	return strings.TrimPrefix(o.Pkg().Path(), module) + "." + o.Name()
}

func isOurs(t *types.Named) bool {
	return t.Obj().Pkg() != nil && strings.HasPrefix(t.Obj().Pkg().Path(), module)
}

// nameType notes the name of a type. An alias names only a type without an importable name.
func (a *api) nameType(o types.Object) {
	if _, ok := o.(*types.TypeName); !ok {
		return
	}
	t := types.Unalias(o.Type())
	a.types["@"+qualified(o)] = t
	if n, ok := t.(*types.Named); ok && isOurs(n) && (n.Obj() == o || a.names[n.Obj()] == "") {
		a.names[n.Obj()] = "@" + qualified(o)
	}
}

// add adds a fact, and the members of the hidden types that it gives callers access to.
func (a *api) add(name, what string) {
	a.facts[name+" "+what] = !a.repeating
	hidden := a.hidden
	a.hidden = nil
	for i, t := range hidden {
		if !slices.Contains(a.visiting, t.Origin()) {
			a.visiting = append(a.visiting, t.Origin())
			a.addHidden(fmt.Sprintf("%s#%d", name, i), t)
			a.visiting = a.visiting[:len(a.visiting)-1]
		}
	}
}

// addHidden adds the members of the hidden type at a place.
func (a *api) addHidden(place string, t *types.Named) {
	a.hiddenTypes[place] = t
	wasRepeating := a.repeating
	if first := a.firstPlace[t.String()]; first != "" {
		a.add(place, "same "+first)
		a.repeating = true
	} else if !a.repeating {
		a.firstPlace[t.String()] = place
	}
	a.addType(place, t)
	a.repeating = wasRepeating
}

// holds reports whether a fact is true today.
func (a *api) holds(fact string) bool {
	if one, other, ok := strings.Cut(fact, " same "); ok && a.hiddenTypes[other] != nil {
		return a.hiddenTypes[one] != nil && a.hiddenTypes[one].String() == a.hiddenTypes[other].String()
	}
	_, holds := a.facts[fact]
	return holds
}

func (a *api) addObject(name string, o types.Object) {
	switch o := o.(type) {
	case *types.Const:
		a.add(name, "const "+a.text(o.Type())+" = "+o.Val().ExactString())
	case *types.Var:
		a.add(name, "var "+a.text(o.Type()))
	case *types.Func:
		a.add(name, a.text(o.Type()))
	case *types.TypeName:
		if o.IsAlias() {
			a.add(name, "alias "+a.text(o.Type()))
		}
		if t, ok := types.Unalias(o.Type()).(*types.Named); ok && isOurs(t) {
			a.addType(name, t)
		}
	}
}

func (a *api) addType(name string, t *types.Named) {
	kind := "type" + a.typeParams(t.TypeParams())
	if s, ok := t.Underlying().(*types.Struct); ok {
		a.add(name, kind+" struct")
		a.addFields(name, t, s, map[*types.Struct]bool{})
		if types.Comparable(t) {
			a.add(name, "comparable")
		}
	} else {
		a.add(name, kind+" "+a.text(t.Underlying()))
	}
	ofValue := types.NewMethodSet(t)
	for m := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if !m.Obj().Exported() {
			continue
		}
		method := name + "." + m.Obj().Name()
		signature := a.text(m.Type())
		if ofValue.Lookup(nil, m.Obj().Name()) == nil {
			a.add(method, "*method "+signature)
			continue
		}
		a.add(method, "method "+signature)
		a.facts[method+" *method "+signature] = false
	}
}

// addFields adds the fields of s that a selector on t reaches. Promoted fields are told apart, as
// a struct literal cannot set them.
func (a *api) addFields(name string, t types.Type, s *types.Struct, seen map[*types.Struct]bool) {
	seen[s] = true
	for f := range s.Fields() {
		found, path, _ := types.LookupFieldOrMethod(t, true, nil, f.Name())
		if f.Exported() && found == f {
			field := name + "." + f.Name()
			text := a.text(f.Type())
			if len(path) > 1 {
				a.add(field, "promoted "+text)
			} else {
				a.add(field, "field "+text)
				a.facts[field+" promoted "+text] = false
			}
		}
		inner := f.Type().Underlying()
		if p, ok := inner.(*types.Pointer); ok {
			inner = p.Elem().Underlying()
		}
		if inner, ok := inner.(*types.Struct); ok && f.Embedded() && !seen[inner] {
			a.addFields(name, t, inner, seen)
		}
	}
}

// text prints a type without what callers cannot depend on: aliases, and the names of parameters
// and of hidden types.
func (a *api) text(t types.Type) string {
	var parts []string
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		return types.Typ[t.Kind()].Name() // byte is uint8
	case *types.Named:
		for arg := range t.TypeArgs().Types() {
			parts = append(parts, a.text(arg))
		}
		return a.nameOf(t) + inBrackets(parts)
	case *types.TypeParam:
		return fmt.Sprint("$", t.Index())
	case *types.Pointer:
		return "*" + a.text(t.Elem())
	case *types.Slice:
		return "[]" + a.text(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), a.text(t.Elem()))
	case *types.Map:
		return "map[" + a.text(t.Key()) + "]" + a.text(t.Elem())
	case *types.Chan:
		return [...]string{"chan ", "chan<- ", "<-chan "}[t.Dir()] + a.text(t.Elem())
	case *types.Signature:
		text := "func" + a.typeParams(t.TypeParams()) + a.tuple(t.Params(), t.Variadic())
		if t.Results().Len() > 0 {
			text += " " + a.tuple(t.Results(), false)
		}
		return text
	case *types.Struct:
		for f := range t.Fields() {
			parts = append(parts, f.Name()+" "+a.text(f.Type()))
		}
		return "struct{" + strings.Join(parts, "; ") + "}"
	case *types.Interface:
		if !t.IsMethodSet() {
			return t.String()
		}
		for m := range t.Methods() {
			if m.Exported() {
				parts = append(parts, m.Name()+" "+a.text(m.Type()))
			} else {
				parts = append(parts, "unexported")
			}
		}
		return "interface{" + strings.Join(slices.Compact(parts), "; ") + "}"
	}
	return t.String()
}

func (a *api) nameOf(t *types.Named) string {
	switch o := t.Obj(); {
	case o.Pkg() == nil:
		return o.Name()
	case !isOurs(t):
		return qualified(o)
	case a.names[o] != "":
		return a.names[o]
	}
	a.hidden = append(a.hidden, t)
	return "hidden"
}

func (a *api) tuple(t *types.Tuple, variadic bool) string {
	var parts []string
	for v := range t.Variables() {
		parts = append(parts, a.text(v.Type()))
	}
	if last := len(parts) - 1; variadic {
		parts[last] = "..." + strings.TrimPrefix(parts[last], "[]")
	}
	return "(" + strings.Join(parts, ", ") + ")"
}

func (a *api) typeParams(list *types.TypeParamList) string {
	var parts []string
	for p := range list.TypeParams() {
		parts = append(parts, a.text(p.Constraint()))
	}
	return inBrackets(parts)
}

func inBrackets(parts []string) string {
	if len(parts) == 0 {
		return ""
	}
	return "[" + strings.Join(parts, ", ") + "]"
}
