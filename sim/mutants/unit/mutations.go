package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// mutation is one small code change. All mutations are compiled into the test binary, and
// UNIT_MUTANT enables one by its number.
type mutation struct {
	number      int
	pos         token.Position
	description string
}

func (c *mutation) String() string {
	return fmt.Sprintf("%s:%d:%d: %s", c.pos.Filename, c.pos.Line, c.pos.Column, c.description)
}

// runtimeSource has the functions that mutated code calls. It is added to the package under test.
// Mutations are numbered from 1.
const runtimeSource = `package %s

import (
	"os"
	"strconv"
)

var unitMutant, unitReached = func() (int, []bool) {
	n, _ := strconv.Atoi(os.Getenv("UNIT_MUTANT"))
	return n, make([]bool, %d)
}()

var unitReport = func() *os.File {
	f, err := os.OpenFile(os.Getenv("UNIT_REACHED"), os.O_WRONLY, 0)
	if err != nil {
		for i := range unitReached {
			unitReached[i] = true
		}
	}
	return f
}()

func unitReach(n int) {
	unitReached[n] = true
	_, _ = unitReport.WriteAt([]byte{1}, int64(n))
}

// unitOn reports whether mutation n is enabled.
func unitOn(n int) bool {
	if !unitReached[n] {
		unitReach(n)
	}
	return n == unitMutant
}

// unitOff returns the offset that mutation n adds to a number.
func unitOff[T interface{ ~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~uintptr }](n int) T {
	if unitOn(n) {
		return 1
	}
	return 0
}
`

// mutator instruments one file. It only inserts text, so that mutations can nest.
type mutator struct {
	fset      *token.FileSet
	info      *types.Info
	pkg       *types.Package
	source    []byte
	mutations *[]mutation
	before    map[int]string    // prefixes by source offset, outermost first
	after     map[int]string    // suffixes, innermost first
	protected map[ast.Expr]bool // expressions that are assigned, addressed or called for effect
}

func (c *mutator) text(n ast.Node) string {
	return string(c.source[c.fset.Position(n.Pos()).Offset:c.fset.Position(n.End()).Offset])
}

// add registers a mutation of a node, and returns its number.
func (c *mutator) add(n ast.Node, description string) int {
	number := len(*c.mutations) + 1
	line, _, _ := strings.Cut(c.text(n), "\n")
	*c.mutations = append(*c.mutations, mutation{number, c.fset.Position(n.Pos()), description + ": " + line})
	return number
}

func (c *mutator) wrap(n ast.Node, before, after string) {
	from, to := c.fset.Position(n.Pos()).Offset, c.fset.Position(n.End()).Offset
	c.before[from] += before
	c.after[to] = after + c.after[to]
}

// visit is the callback for ast.Inspect. It skips subtrees that must not be mutated.
func (c *mutator) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok == token.VAR
	case *ast.ArrayType:
		return false // its length is a constant
	case *ast.BlockStmt:
		c.mutateStatements(n.List)
	case *ast.CaseClause:
		c.mutateStatements(n.Body)
	case *ast.AssignStmt:
		for _, e := range n.Lhs {
			c.protected[e] = true
		}
	case *ast.ExprStmt:
		c.protected[n.X] = true
	case *ast.DeferStmt:
		c.protected[n.Call] = true
	case *ast.RangeStmt:
		c.protected[n.Key], c.protected[n.Value] = true, true
	case ast.Expr:
		v, known := c.info.Types[n]
		if v.Value != nil || v.IsType() {
			return false
		}
		if and, ok := n.(*ast.UnaryExpr); ok && and.Op == token.AND {
			c.protected[and.X] = true
		}
		if known && !c.protected[n] {
			c.mutateExpression(n, v.Type)
		}
	}
	return true
}

// mutateStatements adds a mutation that skips each removable statement.
func (c *mutator) mutateStatements(list []ast.Stmt) {
	for _, s := range list {
		switch s := s.(type) {
		case *ast.ExprStmt:
			if call, ok := s.X.(*ast.CallExpr); ok && c.text(call.Fun) == "panic" {
				continue // it may be a terminating statement
			}
		case *ast.AssignStmt:
			if s.Tok == token.DEFINE || !slices.ContainsFunc(s.Lhs, func(e ast.Expr) bool { return c.text(e) != "_" }) {
				continue
			}
		case *ast.IncDecStmt, *ast.DeferStmt:
		case *ast.BranchStmt:
			if s.Tok != token.BREAK && s.Tok != token.CONTINUE {
				continue
			}
		default:
			continue
		}
		c.wrap(s, fmt.Sprintf("if !unitOn(%d) { ", c.add(s, "left out")), " }")
	}
}

func (c *mutator) mutateExpression(e ast.Expr, t types.Type) {
	basic, ok := t.(*types.Basic)
	binary, _ := e.(*ast.BinaryExpr)
	switch {
	case ok && basic.Info()&types.IsBoolean != 0:
		c.mutateCondition(e, binary)
	case binary != nil && (binary.Op == token.ADD || binary.Op == token.SUB) && c.integerTypeName(t) != "":
		c.wrap(e, "(", fmt.Sprintf(" + unitOff[%s](%d))", c.integerTypeName(t), c.add(e, "one more")))
	}
}

// mutateCondition adds mutations that force an expression to true or false, and move a comparison's
// boundary. It skips &&, || and !, whose operands' mutations cover them.
func (c *mutator) mutateCondition(e ast.Expr, binary *ast.BinaryExpr) {
	if _, paren := e.(*ast.ParenExpr); paren {
		return
	}
	if not, ok := e.(*ast.UnaryExpr); ok && not.Op == token.NOT {
		return
	}
	if binary != nil {
		switch binary.Op {
		case token.LAND, token.LOR:
			return
		case token.LSS, token.GTR:
			equal := fmt.Sprintf("(%s) == (%s)", c.text(binary.X), c.text(binary.Y))
			c.wrap(e, "(", fmt.Sprintf(" || unitOn(%d) && %s)", c.add(e, "also if equal"), equal))
		case token.LEQ, token.GEQ:
			equal := fmt.Sprintf("(%s) == (%s)", c.text(binary.X), c.text(binary.Y))
			c.wrap(e, "(", fmt.Sprintf(" && !(unitOn(%d) && %s))", c.add(e, "not if equal"), equal))
		}
	}
	c.wrap(e, fmt.Sprintf("(unitOn(%d) || !unitOn(%d) && (", c.add(e, "always true"), c.add(e, "always false")), "))")
}

// integerTypeName returns the name of an integer type, or "" for other types and those of other
// packages.
func (c *mutator) integerTypeName(t types.Type) string {
	if b, ok := t.Underlying().(*types.Basic); !ok || b.Info()&types.IsInteger == 0 || b.Info()&types.IsUntyped != 0 {
		return ""
	}
	name := types.TypeString(t, types.RelativeTo(c.pkg))
	if strings.ContainsAny(name, "./[") {
		return ""
	}
	return name
}

// apply returns the instrumented source.
func (c *mutator) apply() []byte {
	var out []byte
	for i := range len(c.source) + 1 {
		out = append(append(out, c.after[i]...), c.before[i]...)
		if i < len(c.source) {
			out = append(out, c.source[i])
		}
	}
	return out
}
