// Command manual writes a manual page for each program, made of what the program itself says with --help, command by command.
//
//	manual BINARIES DIR
package main

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// pages are the programs, each with its section of the manual and what it is.
var pages = []struct{ program, section, is string }{
	{"detcd", "8", "a replicated key-value store with the etcd v3 API"},
	{"detcdctl", "1", "command-line client for detcd and etcd"},
	{"detcdutl", "1", "offline tool for detcd data directories, snapshots and backups"},
}

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: manual BINARIES DIR")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "manual:", err)
		os.Exit(1)
	}
}

func run(binaries, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	ask := func(words ...string) (string, error) {
		said, err := exec.Command(filepath.Join(binaries, words[0]), append(words[1:], "--help")...).Output()
		if err != nil {
			return "", fmt.Errorf("%s --help: %w", strings.Join(words, " "), err)
		}
		return string(said), nil
	}
	for _, p := range pages {
		var page strings.Builder
		fmt.Fprintf(&page, ".TH %s %s \"\" detcd\n.SH NAME\n%s \\- %s\n.SH DESCRIPTION\n", strings.ToUpper(p.program), p.section, p.program, p.is)
		if err := describe(&page, ask, p.program); err != nil {
			return err
		}
		page.WriteString(".SH SEE ALSO\n")
		for _, other := range pages {
			if other != p {
				fmt.Fprintf(&page, ".BR %s (%s)\n", other.program, other.section)
			}
		}
		page.WriteString(".PP\nhttps://github.com/detcd/detcd\n")
		if err := write(filepath.Join(dir, p.program+"."+p.section+".gz"), page.String()); err != nil {
			return err
		}
	}
	return nil
}

// describe writes what a command says of itself, and then its own commands.
func describe(page *strings.Builder, ask func(...string) (string, error), words ...string) error {
	said, err := ask(words...)
	if err != nil {
		return err
	}
	if len(words) > 1 {
		fmt.Fprintf(page, ".SS %s\n", escape(strings.Join(words, " ")))
	}
	page.WriteString(".nf\n")
	for _, line := range strings.Split(strings.TrimSpace(said), "\n") {
		page.WriteString(escape(line) + "\n")
	}
	page.WriteString(".fi\n")
	for _, command := range commands(said) {
		if err := describe(page, ask, append(words[:len(words):len(words)], command)...); err != nil {
			return err
		}
	}
	return nil
}

var (
	hasCommands = regexp.MustCompile(`(?m)^  .* \[command\]$`)
	entry       = regexp.MustCompile(`^  ([a-z][a-z-]*) +[A-Z]`)
)

// commands finds the names of further commands in what one says, without those that every program of this kind has.
func commands(said string) []string {
	if !hasCommands.MatchString(said) {
		return nil
	}
	said, _, _ = strings.Cut(said, "\nFlags:")
	var found []string
	for _, line := range strings.Split(said, "\n") {
		if m := entry.FindStringSubmatch(line); m != nil && m[1] != "help" && m[1] != "completion" {
			found = append(found, m[1])
		}
	}
	return found
}

// escape keeps a line as it is from what troff would make of it.
func escape(line string) string {
	line = strings.NewReplacer(`\`, `\e`, `-`, `\-`, `'`, `\(aq`, "`", "\\(ga", `^`, `\(ha`, `~`, `\(ti`).Replace(line)
	if strings.HasPrefix(line, ".") {
		return `\&` + line
	}
	return line
}

// write compresses a page, always to the same bytes.
func write(path, page string) error {
	var packed bytes.Buffer
	to, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	if err != nil {
		return err
	}
	to.ModTime = time.Time{}
	if _, err := to.Write([]byte(page)); err != nil {
		return err
	}
	if err := to.Close(); err != nil {
		return err
	}
	return os.WriteFile(path, packed.Bytes(), 0o644)
}
