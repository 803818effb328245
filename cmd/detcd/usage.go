package main

import (
	"fmt"
	"io"
	"strings"
)

const usage = `Usage:

  detcd [flags]
    Start a member.

  detcd --config-file FILE
    Start a member with a YAML configuration file. etcd's flags and environment
    variables are ignored. detcd-specific ones apply, and must not conflict
    with the file. Write durations in the file as "10m" or in nanoseconds.

  detcd grpc-proxy start | detcd gateway start
    Start a gRPC proxy or a TCP gateway.

  detcd migrate COMMAND
    Read the settings of a running etcd. See docs/migration.md.

  detcd --version
    Print the version.

  detcd -h | --help
    List all flags.

`

const flagsIntro = `Flags are shown with their defaults. They can also be set in the environment:
--data-dir is ETCD_DATA_DIR. Packages install docs/ in /usr/share/doc/detcd.
`

// flagSection is a heading of --help and of the configuration reference.
type flagSection struct {
	title string
	flags []spec
}

// flagSections groups the flags. Those without effect come last, so that they hide no others.
func flagSections() (result []flagSection) {
	ignored := flagSection{title: "Accepted for compatibility"}
	for _, group := range groups {
		section := flagSection{title: group}
		for _, s := range flagTable {
			switch {
			case s.group != group:
			case s.support == supported:
				section.flags = append(section.flags, s)
			default:
				ignored.flags = append(ignored.flags, s)
			}
		}
		result = append(result, section)
	}
	return append(result, ignored)
}

// description returns a flag's help, or the reason why it has no effect.
func (s *spec) description() string {
	switch {
	case s.alias != "":
		return "Alias of --" + s.alias + "."
	case s.support == noEffect:
		return "No effect: " + s.help + "."
	case s.support == unsupported:
		return "Only the default is accepted: " + s.help + "."
	}
	return s.help
}

// printFlags lists all flags in the layout of etcd's --help.
func printFlags(w io.Writer) {
	fmt.Fprint(w, flagsIntro)
	for _, section := range flagSections() {
		fmt.Fprintf(w, "\n%s:\n", section.title)
		for _, s := range section.flags {
			fmt.Fprintf(w, "  --%s '%s'\n", s.name, s.def)
			printWrapped(w, s.description())
		}
	}
}

// printWrapped indents a paragraph and wraps it for a terminal or a man page.
func printWrapped(w io.Writer, text string) {
	const indent, width = "   ", 80
	line := indent
	for word := range strings.FieldsSeq(text) {
		if line != indent && len(line)+1+len(word) > width {
			fmt.Fprintln(w, line)
			line = indent
		}
		line += " " + word
	}
	fmt.Fprintln(w, line)
}
