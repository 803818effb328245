package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// switchVariable is the environment variable that activates mutants, by a list of numbers. It must
// not begin with DETCD_: tests remove such variables from the processes that they start.
const switchVariable = "ACTIVE_MUTANT"

// switchFileName sorts first, so that the switch is set before any other variable is initialized.
const switchFileName = "0_mutant_switch.go"

// switchFile is added to each package that has a mutant.
const switchFile = `package %s

import (
	mutantos "os"
	mutantstrings "strings"
)

func isMutantActive(number string) bool {
	return mutantstrings.Contains(","+mutantos.Getenv("` + switchVariable + `")+",", ","+number+",")
}
`

// variant is the mutated body of a function.
type variant struct {
	mutant mutant
	body   string // with its braces
}

// combine returns one overlay for many mutants, because compiling each one takes far longer than
// catching it. Each mutated function gets a copy per mutant, and a switch at its entry:
//
//	func (l *Log) sync(n int) error {if mutant78IsActive { return l.sync_mutant78(n) };
//
// The original code keeps its line numbers. included has the names of the mutants in the overlay.
// The others need their own build, or do not apply.
func (s *source) combine(mutants []mutant) (files overlay, included map[string]bool, err error) {
	included = make(map[string]bool)
	variants := make(map[*declaration][]variant)
	var decls []*declaration
	for _, m := range mutants {
		bodies, ok := s.mutatedBodies(m)
		if !ok {
			continue
		}
		included[m.name] = true
		for d, body := range bodies {
			if variants[d] == nil {
				decls = append(decls, d)
			}
			variants[d] = append(variants[d], variant{m, body})
		}
	}
	// A fixed order lets the go command reuse its build cache.
	slices.SortFunc(decls, func(a, b *declaration) int { return a.start - b.start })
	var replacements []replacement
	for _, d := range decls {
		replacements = append(replacements, d.addVariants(variants[d])...)
	}
	files, err = s.apply(replacements)
	if err != nil {
		return nil, nil, err
	}
	for _, d := range decls {
		name := path.Join(d.file.dir(), switchFileName)
		if files[name] == "" {
			files[name] = fmt.Sprintf(switchFile, d.file.syntax.Name.Name)
		}
		for _, v := range variants[d] {
			line := fmt.Sprintf("var mutant%[1]sIsActive = isMutantActive(%[1]q)\n", v.mutant.number())
			if !strings.Contains(files[name], line) {
				files[name] += line
			}
		}
	}
	return files, included, nil
}

// mutatedBodies returns the new body of each function that m changes. It reports false if m
// changes anything else.
func (s *source) mutatedBodies(m mutant) (map[*declaration]string, bool) {
	replacements, err := s.locate(m)
	if err != nil {
		return nil, false
	}
	byDecl := make(map[*declaration][]replacement)
	for _, r := range replacements {
		byDecl[r.decl] = append(byDecl[r.decl], r)
	}
	bodies := make(map[*declaration]string)
	for d, replacements := range byDecl {
		body, ok := d.mutatedBody(replacements)
		if !ok {
			return nil, false
		}
		bodies[d] = body
	}
	return bodies, true
}

func (d *declaration) mutatedBody(replacements []replacement) (string, bool) {
	if d.fn == nil {
		return "", false
	}
	text, err := d.file.splice(d.span, replacements)
	if err != nil {
		return "", false
	}
	const clause = "package p;"
	text = clause + text
	file, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
	if err != nil || len(file.Decls) != 1 {
		return "", false
	}
	fn, ok := file.Decls[0].(*ast.FuncDecl)
	if !ok || fn.Body == nil {
		return "", false
	}
	brace := int(fn.Body.Lbrace - file.FileStart)
	signature := scan(text[len(clause):brace])
	original := scan(d.file.text[d.start:d.file.offset(d.fn.Body.Lbrace)])
	if matchPrefix(signature, original) != len(signature) {
		return "", false
	}
	// recover works only if defer calls its function directly, which the switch would prevent.
	body := text[brace:]
	return body, findAll(scan(body), scan("recover()")) == nil
}

// addVariants returns the replacements that add the switch and the copies of a function.
func (d *declaration) addVariants(variants []variant) []replacement {
	f := d.file
	receiver, replacements := d.arguments(d.fn.Recv, "mutantReceiver")
	args, renames := d.arguments(d.fn.Type.Params, "mutantArg")
	replacements = append(replacements, renames...)
	callee := strings.Join(append(receiver, d.fn.Name.Name), ".")
	rest := "(" + strings.Join(args, ", ") + ")"
	if d.fn.Type.TypeParams != nil {
		types, renames := d.arguments(d.fn.Type.TypeParams, "mutantType")
		replacements = append(replacements, renames...)
		rest = "[" + strings.Join(types, ", ") + "]" + rest
	}
	entry := `if mutant%sIsActive { return %s };`
	if d.fn.Type.Results == nil {
		entry = `if mutant%sIsActive { %s; return };`
	}
	nameEnd := f.offset(d.fn.Name.End())
	brace := f.offset(d.fn.Body.Lbrace)
	for _, v := range variants {
		number := v.mutant.number()
		suffix := "_mutant" + number
		// The line directive makes compiler errors and stack traces name the mutant.
		duplicate := "\n//line " + filepath.Base(v.mutant.path) + ":1\n" +
			f.text[d.start:nameEnd] + suffix + f.text[nameEnd:brace] + v.body + "\n"
		replacements = append(replacements,
			d.insert(brace+1, fmt.Sprintf(entry, number, callee+suffix+rest)),
			d.insert(len(f.text), duplicate))
	}
	return replacements
}

// arguments returns the expressions that forward a list of parameters, and the replacements that
// name the blank and unnamed ones.
func (d *declaration) arguments(
	params *ast.FieldList, prefix string,
) (args []string, renames []replacement) {
	if params == nil {
		return nil, nil
	}
	for _, field := range params.List {
		if field.Names == nil {
			name := fmt.Sprint(prefix, len(args))
			renames = append(renames, d.insert(d.file.offset(field.Pos()), name+" "))
			args = append(args, name)
		}
		for _, ident := range field.Names {
			name := ident.Name
			if name == "_" {
				name = fmt.Sprint(prefix, len(args))
				renames = append(renames, replacement{d.file.span(ident), name, d})
			}
			args = append(args, name)
		}
		if _, variadic := field.Type.(*ast.Ellipsis); variadic {
			args[len(args)-1] += "..."
		}
	}
	return args, renames
}

func (d *declaration) insert(offset int, text string) replacement {
	return replacement{span{offset, offset}, text, d}
}
