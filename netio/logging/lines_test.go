package logging

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/port"
)

// secret stands for whatever users store, or are called.
const secret = "SECRET"

func TestLines_HaveWhatIsKnownToBeHarmless(t *testing.T) {
	var kept Lines
	all := lines(t, Config{}, func(l *zap.Logger, _ zap.AtomicLevel) {
		l = kept.Wrap(l).With(zap.String("name", secret))
		log := NewPort(l)
		log.Log(port.Debug, "not written")
		log.Log(port.Info, "numbers", "n", 7, "ok", true, "took", 1500*time.Millisecond, "member", port.MemberID(0x8e9e05c52164694d))
		log.Log(port.Warn, "texts", "key", secret, "member", secret, "list", []string{secret}, "odd", fmt.Stringer(bytes.NewBufferString(secret)))
		l.Warn("errors", zap.Error(fmt.Errorf("open %s: %w", secret, context.Canceled)), zap.NamedError("path", &os.PathError{Op: secret, Path: secret, Err: os.ErrInvalid}),
			zap.NamedError("api", rpctypes.ErrGRPCUserNotFound), zap.NamedError("code", status.Error(codes.Unavailable, secret)),
			zap.NamedError("new", errors.New(secret)), zap.ByteString("bytes", []byte(secret)), zap.Any("any", struct{ A string }{secret}))
	})
	if len(all) != 3 || !strings.Contains(all[1], secret) {
		t.Errorf("the log itself has %q", all)
	}
	var got []string
	for _, line := range kept.Last() {
		_, after, _ := strings.Cut(line, " ") // the time
		got = append(got, after)
	}
	want := []string{
		`info numbers name=… n=7 ok=true took=1.5s member=8e9e05c52164694d`,
		`warn texts name=… key=… member=… list=… odd=…`,
		`warn errors name=… error="context canceled" path=*errors.errorString api="etcdserver: user name not found" code=Unavailable new=*errors.errorString bytes=… any=…`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("kept\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestLines_AreTheLastOnes(t *testing.T) {
	var kept Lines
	lines(t, Config{Format: TerminalFormat}, func(l *zap.Logger, _ zap.AtomicLevel) {
		if l = kept.Wrap(l); !IsTerminalFormat(l) {
			t.Error("the logger does not know any more whom it writes for")
		}
		for i := range maxLines + 7 {
			l.Info("a line", zap.Int("i", i))
		}
	})
	all := kept.Last()
	if len(all) != maxLines || !strings.HasSuffix(all[0], " i=7") || !strings.HasSuffix(all[maxLines-1], fmt.Sprintf(" i=%d", maxLines+6)) {
		t.Errorf("%d lines from %q to %q", len(all), all[0], all[len(all)-1])
	}
}

func TestLines_AlsoKeepsTheLogLevel(t *testing.T) {
	for _, format := range []string{TerminalFormat, "json"} {
		also, observed := observer.New(zap.InfoLevel)
		written := lines(t, Config{Format: format, Level: "error"}, func(l *zap.Logger, _ zap.AtomicLevel) {
			(&Lines{Unredacted: also}).Wrap(l).Info("a line")
		})
		if strings.Contains(fmt.Sprint(written), "a line") || observed.Len() != 1 {
			t.Errorf("%s: the log has %q, and Also has %d lines", format, written, observed.Len())
		}
	}
}

// composed are the messages that are no fixed texts, and what they are made of.
var composed = map[string]string{
	"quorumwarning.go: text": "fixed texts, and the ids and peer URLs of members",
	"progress.go: msg":       "how far a start is", `progress.go: fmt.Sprintf("the member is starting: it has applied %d %% of its WAL", 100*status.Applied/status.Committed)`: "a number",
	"server.go: warning": "the path of the data directory", "server.go: msg": "fixed texts", "server.go: ready": "a fixed text",
	`server.go: "serving on " + strings.Join(urls, ", ") + ": " + ready`: "addresses of this member",
	"rejections.go: r.message": "a fixed text, and the port's kind", "events.go: event.text": "fixed texts",
	"raftlogger.go: line": "raft's words: ids of members, terms and indexes",
	"receiver.go: reason": "fixed texts",

	"force.go: offline.HeldFormatWarning":   "a fixed text",
	"founder.go: offline.HeldFormatWarning": "a fixed text",

	"bootstrap.go: msg":          "fixed texts, and as quorumwarning.go",
	"takeover.go: FrozenWarning": "a fixed text",

	`handover.go: "transferring leadership because " + m.reason`: "fixed texts",
	// These pass a message on.
	"transport.go: msg": "fixed texts", "admitter.go: msg": "fixed texts",
	"env.go: msg":     "fixed texts",
	"logging.go: msg": "fixed texts", "valuerepair.go: msg": "fixed texts",
	"admission.go: message":  "fixed texts",
	"membership.go: message": "fixed texts",
	"observer.go: elected":   "member IDs and a term",
	"startlog.go: msg":       "what the member logs",
}

// A report shows messages as they are. So whatever is asked of a server, or stored there, has to be in a field.
func TestLines_MessagesAreFixed(t *testing.T) {
	seen, found := map[string]bool{}, 0
	for _, dir := range []string{"netio", "node", "statemachine"} {
		err := filepath.WalkDir(filepath.Join("..", "..", dir), func(path string, d fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			set := token.NewFileSet()
			file, err := parser.ParseFile(set, path, nil, 0)
			if err != nil {
				return err
			}
			ast.Inspect(file, func(n ast.Node) bool {
				message := messageOf(n)
				if message == nil {
					return true
				}
				if found++; fixed(message) {
					return true
				}
				var text strings.Builder
				_ = printer.Fprint(&text, set, message)
				place := filepath.Base(path) + ": " + text.String()
				if seen[place] = true; composed[place] == "" {
					t.Errorf("%s: the message %s is no fixed text: put what differs into a field. If it can't have anything in it that "+
						"users store or are called, name it in composed, with what it is made of (%q)", set.Position(n.Pos()), text.String(), place)
				}
				return true
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for place := range composed {
		if !seen[place] {
			t.Errorf("%s is not there any more: take it out of composed", place)
		}
	}
	if found < 120 {
		t.Errorf("only %d log lines were found", found)
	}
}

// messageOf is the message of a call that logs; nil: it is none.
func messageOf(n ast.Node) ast.Expr {
	c, ok := n.(*ast.CallExpr)
	if !ok || len(c.Args) == 0 {
		return nil
	}
	f, ok := c.Fun.(*ast.SelectorExpr)
	if !ok {
		return nil
	}
	switch f.Sel.Name {
	case "Log", "log":
		if len(c.Args) > 1 && !fixed(c.Args[0]) {
			return c.Args[1] // after the level
		}
		return c.Args[0]
	case "Debug", "Info", "Warn", "Error", "DPanic", "Panic", "Fatal":
		var whose string
		switch on := f.X.(type) {
		case *ast.Ident:
			whose = on.Name
		case *ast.SelectorExpr:
			whose = on.Sel.Name
		case *ast.CallExpr:
			if s, ok := on.Fun.(*ast.SelectorExpr); ok && s.Sel.Name == "With" {
				whose = "log"
			}
		}
		if whose = strings.ToLower(whose); whose == "log" || whose == "logger" {
			return c.Args[0]
		}
	}
	return nil
}

// fixed says whether an expression is a text that stands in the program.
func fixed(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.BasicLit:
		return e.Kind == token.STRING
	case *ast.BinaryExpr:
		return fixed(e.X) && fixed(e.Y)
	}
	return false
}
