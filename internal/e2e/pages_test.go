package e2e

import (
	"context"
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/testutil/suite"
)

var (
	// ourCommand stands where a shell expects a command. It begins with one of detcd's programs, or with etcd's name of it, and goes on to where the shell would end it.
	ourCommand = regexp.MustCompile(`(?:^|[;&|({] ?|(?:until|then|if|!) |[A-Z]=\S+ )(?:\S*/)?((?:detcd|etcd)(?:ctl|utl)?)((?: +(?:'[^']*'|"[^"]*"|\$\([^)]*\)|[^\s'"|;&()<>#])+)+)`)
	variable   = regexp.MustCompile(`\$(\w+|\{\w+\}|\([^)]*\))`)
	words      = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\$\([^)]*\)|[^\s'"])+`)
	toMake     = regexp.MustCompile(`(?:^|&& )make ([a-z][a-z0-9-]*)`)
	toGo       = regexp.MustCompile(`(?:^|&& )go (?:run|test|build) (?:-[^ ]+ )*(\./[^ ]*)`)
	// optionNames are the flags among a program's arguments.
	optionNames = regexp.MustCompile(` --?[a-z-]+`)
	inText      = regexp.MustCompile("`([^`]+)`")
	// toFile is where a command's output goes.
	toFile = regexp.MustCompile(`\s\d?>>? ?\S+`)
)

// Every command that a page shows is one that there is, with its flags. What needs other machines, such as systemctl, is not looked at.
func TestPages_ShowCommandsThatThereAre(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	programs := map[string]string{"detcd": serverBinary, "detcdctl": ourEtcdctl(t), "etcdctl": ourEtcdctl(t), "detcdutl": ownUtl(t), "etcdutl": ownUtl(t)}
	targets := suite.MakeTargets(t)
	seen := map[string]bool{}
	// ARCHITECTURE.md has no commands, but a map that looks so.
	for _, pattern := range []string{"[B-Z]*.md", "docs/*.md", "*/README.md", "*/*/README.md"} {
		pages, err := filepath.Glob(filepath.Join("../..", pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, page := range pages {
			text, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			for _, shown := range commandsOf(string(text)) {
				command := toFile.ReplaceAllString(strings.TrimSpace(shown.text), "")
				for _, m := range toMake.FindAllStringSubmatch(command, -1) {
					if !slices.Contains(targets, m[1]) {
						t.Errorf("%s shows %q: there is no such target", page, command)
					}
				}
				for _, m := range toGo.FindAllStringSubmatch(command, -1) {
					if _, err := os.Stat(filepath.Join("../..", strings.TrimSuffix(m[1], "/..."))); err != nil {
						t.Errorf("%s shows %q: %v", page, command, err)
					}
				}
				for _, m := range ourCommand.FindAllStringSubmatch(command, -1) {
					args := arguments(m[2])
					form := m[1] + " " + strings.Join(args[:min(2, len(args))], " ") + strings.Join(optionNames.FindAllString(m[2], -1), "")
					if program := programs[m[1]]; program != "" && !seen[form] {
						seen[form] = true
						checkCommand(t, page, program, m[1]+m[2], args)
					}
				}
			}
		}
	}
	if len(seen) < 50 {
		t.Errorf("only %d commands were found", len(seen))
	}
}

// command is one that a page shows.
type command struct {
	text   string // in one line, also where the page has it in several
	spoken bool   // it stands between ` in the text, and not in lines of its own
}

// commandsOf are the commands of a page, in order: lines that are indented, and what stands between ` in the text. What stands between ``` is none.
func commandsOf(page string) (all []command) {
	page = strings.ReplaceAll(page, "\\\n", " ")
	printed := false
	for line := range strings.Lines(page) {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			printed = !printed
		}
		text, indented := strings.CutPrefix(line, "    ")
		switch {
		case printed:
		case indented:
			all = append(all, command{text: strings.TrimRight(text, "\n")})
		default:
			for _, m := range inText.FindAllStringSubmatch(line, -1) {
				all = append(all, command{text: m[1], spoken: true})
			}
		}
	}
	return all
}

// arguments are the words that a program is given, with something in the place of what readers put their own for.
func arguments(text string) (args []string) {
	for _, w := range words.FindAllString(text, -1) {
		if w == "--" || w == "-" { // what follows is for another program
			break
		}
		if w = strings.Trim(w, "[]"); w == "…" || w == "\\" {
			continue
		}
		if w == "N" || w == "ENTRY" || w == "REVISION" {
			w = "1"
		}
		args = append(args, variable.ReplaceAllString(strings.NewReplacer("'", "", `"`, "").Replace(w), "1"))
	}
	return args
}

// checkCommand has a program read its arguments, and print its help in place of doing anything.
func checkCommand(t *testing.T, page, program, command string, args []string) {
	t.Helper()
	help := "--help"
	if len(args) > 0 && slices.Contains([]string{"grpc-proxy", "gateway"}, args[0]) {
		needsProxy(t)
	} else if program == serverBinary && !slices.Contains(args, "migrate") {
		help = "--version"
	}
	said, err := exec.Command(program, append(args, help)...).CombinedOutput()
	if err != nil {
		t.Errorf("%s shows `%s`: %v\n%s", page, command, err, firstLine(string(said)))
	} else if len(args) > 1 && !strings.HasPrefix(args[1], "-") && strings.Contains(string(said), "\nAvailable Commands:") {
		t.Errorf("%s shows `%s`: there is no such command", page, command)
	}
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// concatenated is where a long text goes on in the next line of a source file.
var concatenated = regexp.MustCompile(`" ?\+\n\s*"`)

// Every message in the page about errors is one that somebody says: detcd, or what it is made of.
func TestPages_ErrorsAreSaid(t *testing.T) {
	suite.Long(t, suite.RealTime)
	said := strings.Builder{}
	for _, err := range []error{context.DeadlineExceeded, syscall.ECONNREFUSED, syscall.EADDRINUSE, x509.UnknownAuthorityError{}} {
		said.WriteString(err.Error() + "\n")
	}
	said.WriteString("error reading server preface\ntrying to send message larger than max\n") // by gRPC
	said.WriteString("authentication handshake failed\n")                                      // by gRPC
	for _, folder := range []string{"cmd", "netio", "node", "statemachine"} {
		err := filepath.WalkDir(filepath.Join("../..", folder), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := os.ReadFile(path)
			said.WriteString(concatenated.ReplaceAllString(string(text), ""))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	page, err := os.ReadFile("../../docs/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	messages := 0
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(line, "|")
		if len(cells) < 4 || !strings.HasPrefix(cells[1], " `") {
			continue
		}
		for _, m := range inText.FindAllStringSubmatch(cells[1], -1) {
			messages++
			var etcds rpctypes.EtcdError
			if errors.As(rpctypes.Error(status.Error(codes.Unknown, m[1])), &etcds) {
				continue
			}
			for part := range strings.SplitSeq(m[1], "…") {
				if !strings.Contains(said.String(), strings.TrimSpace(part)) {
					t.Errorf("docs/troubleshooting.md has the message %q, and nobody says %q", m[1], part)
				}
			}
		}
	}
	if messages < 40 {
		t.Errorf("only %d messages were found", messages)
	}
}
