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

func (m *mutation) String() string {
	return fmt.Sprintf("%s:%d:%d: %s", m.pos.Filename, m.pos.Line, m.pos.Column, m.description)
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

func (m *mutator) text(n ast.Node) string {
	return string(m.source[m.fset.Position(n.Pos()).Offset:m.fset.Position(n.End()).Offset])
}

// add registers a mutation of a node, and returns its number.
func (m *mutator) add(n ast.Node, description string) int {
	number := len(*m.mutations) + 1
	line, _, _ := strings.Cut(m.text(n), "\n")
	*m.mutations = append(*m.mutations, mutation{number, m.fset.Position(n.Pos()), description + ": " + line})
	return number
}

func (m *mutator) wrap(n ast.Node, before, after string) {
	from, to := m.fset.Position(n.Pos()).Offset, m.fset.Position(n.End()).Offset
	m.before[from] += before
	m.after[to] = after + m.after[to]
}

// visit is the callback for ast.Inspect. It skips subtrees that must not be mutated.
func (m *mutator) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok == token.VAR
	case *ast.ArrayType:
		return false // its length is a constant
	case *ast.BlockStmt:
		m.mutateStatements(n.List)
	case *ast.CaseClause:
		m.mutateStatements(n.Body)
	case *ast.AssignStmt:
		for _, e := range n.Lhs {
			m.protected[e] = true
		}
	case *ast.ExprStmt:
		m.protected[n.X] = true
	case *ast.DeferStmt:
		m.protected[n.Call] = true
	case *ast.RangeStmt:
		m.protected[n.Key], m.protected[n.Value] = true, true
	case ast.Expr:
		v, known := m.info.Types[n]
		if v.Value != nil || v.IsType() {
			return false
		}
		if and, ok := n.(*ast.UnaryExpr); ok && and.Op == token.AND {
			m.protected[and.X] = true
		}
		if known && !m.protected[n] {
			m.mutateExpression(n, v.Type)
		}
	}
	return true
}

// mutateStatements adds a mutation that skips each removable statement.
func (m *mutator) mutateStatements(list []ast.Stmt) {
	for _, s := range list {
		switch s := s.(type) {
		case *ast.ExprStmt:
			if call, ok := s.X.(*ast.CallExpr); ok && m.text(call.Fun) == "panic" {
				continue // it may be a terminating statement
			}
		case *ast.AssignStmt:
			if s.Tok == token.DEFINE || !slices.ContainsFunc(s.Lhs, func(e ast.Expr) bool { return m.text(e) != "_" }) {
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
		m.wrap(s, fmt.Sprintf("if !unitOn(%d) { ", m.add(s, "left out")), " }")
	}
}

func (m *mutator) mutateExpression(e ast.Expr, t types.Type) {
	basic, ok := t.(*types.Basic)
	binary, _ := e.(*ast.BinaryExpr)
	switch {
	case ok && basic.Info()&types.IsBoolean != 0:
		m.mutateCondition(e, binary)
	case binary != nil && (binary.Op == token.ADD || binary.Op == token.SUB) && m.integerTypeName(t) != "":
		m.wrap(e, "(", fmt.Sprintf(" + unitOff[%s](%d))", m.integerTypeName(t), m.add(e, "one more")))
	}
}

// mutateCondition adds mutations that force an expression to true or false, and move a comparison's
// boundary. It skips &&, || and !, whose operands' mutations cover them.
func (m *mutator) mutateCondition(e ast.Expr, binary *ast.BinaryExpr) {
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
			equal := fmt.Sprintf("(%s) == (%s)", m.text(binary.X), m.text(binary.Y))
			m.wrap(e, "(", fmt.Sprintf(" || unitOn(%d) && %s)", m.add(e, "also if equal"), equal))
		case token.LEQ, token.GEQ:
			equal := fmt.Sprintf("(%s) == (%s)", m.text(binary.X), m.text(binary.Y))
			m.wrap(e, "(", fmt.Sprintf(" && !(unitOn(%d) && %s))", m.add(e, "not if equal"), equal))
		}
	}
	m.wrap(e, fmt.Sprintf("(unitOn(%d) || !unitOn(%d) && (", m.add(e, "always true"), m.add(e, "always false")), "))")
}

// integerTypeName returns the name of an integer type, or "" for other types and those of other
// packages.
func (m *mutator) integerTypeName(t types.Type) string {
	if b, ok := t.Underlying().(*types.Basic); !ok || b.Info()&types.IsInteger == 0 || b.Info()&types.IsUntyped != 0 {
		return ""
	}
	name := types.TypeString(t, types.RelativeTo(m.pkg))
	if strings.ContainsAny(name, "./[") {
		return ""
	}
	return name
}

// apply returns the instrumented source.
func (m *mutator) apply() []byte {
	var out []byte
	for i := range len(m.source) + 1 {
		out = append(append(out, m.after[i]...), m.before[i]...)
		if i < len(m.source) {
			out = append(out, m.source[i])
		}
	}
	return out
}
