package main

import (
	"errors"
	"fmt"
	"go/scanner"
	"go/token"
	"strings"
)

// edit replaces text in one declaration. It names no file, so it survives when the code moves.
type edit struct {
	line int    // of its "@@" in the mutant's file
	decl string // Name or Type.method, optionally qualified by a package
	// old is the text to replace. If it has no tokens, new is inserted at the start of the
	// function's body.
	old, new string
}

// editPrefix begins the line that names an edit's declaration.
const editPrefix = "@@"

// parseEdits parses the part of a mutant after its header. firstLine is the line number at which
// text begins; it must begin with editPrefix.
func parseEdits(text string, firstLine int) ([]edit, error) {
	var edits []edit
	for i, line := range strings.Split(text, "\n") {
		number := firstLine + i
		if decl, ok := strings.CutPrefix(line, editPrefix); ok {
			edits = append(edits, edit{line: number, decl: strings.TrimSpace(decl)})
			continue
		}
		if strings.TrimSpace(line) == "" {
			continue
		}
		e := &edits[len(edits)-1]
		code := line[1:] + "\n"
		switch line[0] {
		case '-':
			e.old += code
		case '+':
			e.new += code
		case ' ', '\t':
			e.old += code
			e.new += code
		default:
			return nil, fmt.Errorf(`line %d must begin with "@@", "-", "+" or a space`, number)
		}
	}
	for _, e := range edits {
		if err := e.validate(); err != nil {
			return nil, fmt.Errorf("line %d: %w", e.line, err)
		}
	}
	return edits, nil
}

func (e edit) validate() error {
	for part := range strings.SplitSeq(e.decl, ".") {
		if !token.IsIdentifier(part) {
			return fmt.Errorf("want a name such as Type.method after @@, not %q", e.decl)
		}
	}
	if trimToTokens(e.old) == trimToTokens(e.new) {
		return errors.New("the edit changes nothing")
	}
	return nil
}

// span is a range of byte offsets.
type span struct{ start, end int }

// lexeme is a Go token and its position.
type lexeme struct {
	span
	text string
}

// scan splits Go code, which may be a fragment, into tokens. It drops comments and the semicolons
// that line ends imply.
func scan(code string) []lexeme {
	file := token.NewFileSet().AddFile("", -1, len(code))
	var s scanner.Scanner
	s.Init(file, []byte(code), nil, 0)
	var tokens []lexeme
	for {
		pos, kind, text := s.Scan()
		switch {
		case kind == token.EOF:
			return tokens
		case kind == token.SEMICOLON && text == "\n":
			continue
		case text == "":
			text = kind.String()
		}
		start := file.Offset(pos)
		tokens = append(tokens, lexeme{span{start, start + len(text)}, text})
	}
}

// trimToTokens removes the space and comments around code. A trailing newline or comment would
// otherwise end the statement into which the code is inserted.
func trimToTokens(code string) string {
	tokens := scan(code)
	if len(tokens) == 0 {
		return ""
	}
	return code[tokens[0].start:tokens[len(tokens)-1].end]
}

// findAll returns the spans of code that match pattern, which must not be empty.
func findAll(code, pattern []lexeme) []span {
	var found []span
	for i := range code {
		if n := matchPrefix(code[i:], pattern); n > 0 {
			found = append(found, span{code[i].start, code[i+n-1].end})
		}
	}
	return found
}

// matchPrefix returns how many tokens at the start of code match pattern, or 0. Semicolons and
// trailing commas are optional on both sides, because they come and go with line wrapping.
func matchPrefix(code, pattern []lexeme) int {
	closes := func(i int) bool {
		return i < len(code) && strings.Contains(")]}", code[i].text)
	}
	n := 0
	for len(pattern) > 0 {
		if n == len(code) {
			return 0
		}
		got := code[n].text
		want := pattern[0].text
		switch {
		case got == want:
			n++
			pattern = pattern[1:]
		case n == 0:
			return 0
		case got == ";", got == "," && closes(n+1):
			n++
		case want == ";", want == "," && closes(n):
			pattern = pattern[1:]
		default:
			return 0
		}
	}
	return n
}
