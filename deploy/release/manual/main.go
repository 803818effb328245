// Command manual generates a man page for each binary, from the --help of all its commands.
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

// pages lists each binary with its man section and summary.
var pages = []struct{ program, section, summary string }{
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
	help := func(words ...string) (string, error) {
		output, err := exec.Command(filepath.Join(binaries, words[0]), append(words[1:], "--help")...).Output()
		if err != nil {
			return "", fmt.Errorf("%s --help: %w", strings.Join(words, " "), err)
		}
		return string(output), nil
	}
	for _, p := range pages {
		var page strings.Builder
		fmt.Fprintf(&page, ".TH %s %s \"\" detcd\n.SH NAME\n%s \\- %s\n.SH DESCRIPTION\n", strings.ToUpper(p.program), p.section, p.program, p.summary)
		if err := describe(&page, help, p.program); err != nil {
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

// describe writes the help of a command and of its subcommands.
func describe(page *strings.Builder, help func(...string) (string, error), words ...string) error {
	output, err := help(words...)
	if err != nil {
		return err
	}
	if len(words) > 1 {
		fmt.Fprintf(page, ".SS %s\n", escape(strings.Join(words, " ")))
	}
	page.WriteString(".nf\n")
	for _, line := range strings.Split(strings.TrimSpace(output), "\n") {
		page.WriteString(escape(line) + "\n")
	}
	page.WriteString(".fi\n")
	for _, command := range subcommands(output) {
		if err := describe(page, help, append(words[:len(words):len(words)], command)...); err != nil {
			return err
		}
	}
	return nil
}

var (
	hasCommands = regexp.MustCompile(`(?m)^  .* \[command\]$`)
	commandLine = regexp.MustCompile(`^  ([a-z][a-z-]*) +[A-Z]`)
)

// subcommands returns the subcommands in a help output, except help and completion.
func subcommands(output string) []string {
	if !hasCommands.MatchString(output) {
		return nil
	}
	output, _, _ = strings.Cut(output, "\nFlags:")
	var found []string
	for _, line := range strings.Split(output, "\n") {
		if m := commandLine.FindStringSubmatch(line); m != nil && m[1] != "help" && m[1] != "completion" {
			found = append(found, m[1])
		}
	}
	return found
}

// escape escapes a line for troff.
func escape(line string) string {
	line = strings.NewReplacer(`\`, `\e`, `-`, `\-`, `'`, `\(aq`, "`", "\\(ga", `^`, `\(ha`, `~`, `\(ti`).Replace(line)
	if strings.HasPrefix(line, ".") {
		return `\&` + line
	}
	return line
}

// write compresses a page reproducibly.
func write(path, page string) error {
	var compressed bytes.Buffer
	w, err := gzip.NewWriterLevel(&compressed, gzip.BestCompression)
	if err != nil {
		return err
	}
	w.ModTime = time.Time{}
	if _, err := w.Write([]byte(page)); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return os.WriteFile(path, compressed.Bytes(), 0o644)
}
