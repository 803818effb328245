package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// change is one small fault. It is in the code of the built tests from the start, and takes effect where the process is told its number.
type change struct {
	number int
	where  token.Position
	what   string
}

func (c *change) String() string {
	return fmt.Sprintf("%s:%d:%d: %s", c.where.Filename, c.where.Line, c.where.Column, c.what)
}

// The functions that changed code calls. They are added to the package under test. Numbers begin with 1.
const switches = `package %s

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

// unitOn says whether change n is in effect.
func unitOn(n int) bool {
	if !unitReached[n] {
		unitReach(n)
	}
	return n == unitMutant
}

// unitOff is by how much change n makes a number wrong.
func unitOff[T interface{ ~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~uintptr }](n int) T {
	if unitOn(n) {
		return 1
	}
	return 0
}
`

// changer puts changes into the text of one file. It only inserts text, so that changes can stand within each other.
type changer struct {
	set     *token.FileSet
	info    *types.Info
	pkg     *types.Package
	source  []byte
	changes *[]change
	before  map[int]string    // by offset in source: what begins there, outermost first
	after   map[int]string    // what ends there, innermost first
	places  map[ast.Expr]bool // expressions that must stay what they are: written to, pointed at, or called for what they do
}

func (c *changer) text(n ast.Node) string {
	return string(c.source[c.set.Position(n.Pos()).Offset:c.set.Position(n.End()).Offset])
}

// add notes a change of a node, and returns its number.
func (c *changer) add(n ast.Node, what string) int {
	number := len(*c.changes) + 1
	line, _, _ := strings.Cut(c.text(n), "\n")
	*c.changes = append(*c.changes, change{number, c.set.Position(n.Pos()), what + ": " + line})
	return number
}

func (c *changer) wrap(n ast.Node, before, after string) {
	from, to := c.set.Position(n.Pos()).Offset, c.set.Position(n.End()).Offset
	c.before[from] += before
	c.after[to] = after + c.after[to]
}

// visit is called for each node, outer ones first. It returns false where nothing within may be changed.
func (c *changer) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok == token.VAR
	case *ast.ArrayType:
		return false // its length is a constant
	case *ast.BlockStmt:
		c.statements(n.List)
	case *ast.CaseClause:
		c.statements(n.Body)
	case *ast.AssignStmt:
		for _, e := range n.Lhs {
			c.places[e] = true
		}
	case *ast.ExprStmt:
		c.places[n.X] = true
	case *ast.DeferStmt:
		c.places[n.Call] = true
	case *ast.RangeStmt:
		c.places[n.Key], c.places[n.Value] = true, true
	case ast.Expr:
		v, known := c.info.Types[n]
		if v.Value != nil || v.IsType() {
			return false
		}
		if and, ok := n.(*ast.UnaryExpr); ok && and.Op == token.AND {
			c.places[and.X] = true
		}
		if known && !c.places[n] {
			c.expression(n, v.Type)
		}
	}
	return true
}

// statements has each statement be left out that can be.
func (c *changer) statements(list []ast.Stmt) {
	for _, s := range list {
		switch s := s.(type) {
		case *ast.ExprStmt:
			if call, ok := s.X.(*ast.CallExpr); ok && c.text(call.Fun) == "panic" {
				continue // a function may end with it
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

func (c *changer) expression(e ast.Expr, t types.Type) {
	basic, ok := t.(*types.Basic)
	binary, _ := e.(*ast.BinaryExpr)
	switch {
	case ok && basic.Info()&types.IsBoolean != 0:
		c.condition(e, binary)
	case binary != nil && (binary.Op == token.ADD || binary.Op == token.SUB) && c.named(t) != "":
		c.wrap(e, "(", fmt.Sprintf(" + unitOff[%s](%d))", c.named(t), c.add(e, "one more")))
	}
}

// condition has an expression be true, or false, whatever it says, and moves the border of a comparison. Those that join or negate others are left as they are:
// the changes of their parts say as much.
func (c *changer) condition(e ast.Expr, binary *ast.BinaryExpr) {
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

// named is the name of an integer's type, as the package itself may write it; empty: it is none, or of another package.
func (c *changer) named(t types.Type) string {
	if b, ok := t.Underlying().(*types.Basic); !ok || b.Info()&types.IsInteger == 0 || b.Info()&types.IsUntyped != 0 {
		return ""
	}
	name := types.TypeString(t, types.RelativeTo(c.pkg))
	if strings.ContainsAny(name, "./[") {
		return ""
	}
	return name
}

// apply returns the text with all changes in it.
func (c *changer) apply() []byte {
	var out []byte
	for i := range len(c.source) + 1 {
		out = append(append(out, c.after[i]...), c.before[i]...)
		if i < len(c.source) {
			out = append(out, c.source[i])
		}
	}
	return out
}
