package shell

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"mvdan.cc/sh/v3/expand"
)

// textTools are the text and file utilities, with the flags that detcd's manual uses.
var textTools = map[string]Command{
	"echo": func(p *Process, args []string) error { return p.println(strings.Join(args, " ")) },
	"cat":  func(p *Process, files []string) error { return p.eachLine(files, p.println) },
	"ls": func(p *Process, _ []string) error {
		return p.println(strings.Join(slices.Sorted(maps.Keys(p.Files)), "\n"))
	},
	"printf": printf, "seq": seq, "grep": grep, "cut": cut,
}

// NewFlags returns flags whose errors are returned, and not printed.
func NewFlags(command string) *pflag.FlagSet {
	flags := pflag.NewFlagSet(command, pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	return flags
}

func (p *Process) println(line string) error {
	_, err := io.WriteString(p.Stdout, line+"\n")
	return err
}

// eachLine calls fn for each line of files, or of standard input if there are none.
func (p *Process) eachLine(files []string, fn func(string) error) error {
	var in io.Reader = p
	if len(files) > 0 {
		all := &bytes.Buffer{}
		for _, name := range files {
			content, err := p.ReadFile(name)
			if err != nil {
				return err
			}
			all.Write(content)
		}
		in = all
	}
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, maxBytes)
	for lines.Scan() {
		if err := fn(lines.Text()); err != nil {
			return err
		}
	}
	return lines.Err()
}

func printf(p *Process, args []string) error {
	if len(args) == 0 {
		return errors.New("usage: printf FORMAT [ARGUMENT...]")
	}
	for format, rest := args[0], args[1:]; ; {
		text, used, err := expand.Format(p.expandConfig(), format, rest)
		if err == nil {
			_, err = io.WriteString(p.Stdout, text)
		}
		if rest = rest[used:]; err != nil || used == 0 || len(rest) == 0 {
			return err
		}
	}
}

func seq(p *Process, args []string) error {
	const limit = 10_000
	if len(args) == 1 {
		args = []string{"1", args[0]}
	}
	var first, last uint32
	if _, err := fmt.Sscan(strings.Join(args, " "), &first, &last); err != nil || len(args) != 2 || last > limit {
		return fmt.Errorf("usage: seq [FIRST] LAST, up to %d", limit)
	}
	for n := first; n <= last; n++ {
		fmt.Fprintln(p.Stdout, n)
	}
	return nil
}

func grep(p *Process, args []string) error {
	flags := NewFlags("grep")
	after, invert := flags.IntP("after-context", "A", 0, ""), flags.BoolP("invert-match", "v", false, "")
	count, quiet := flags.BoolP("count", "c", false, ""), flags.BoolP("quiet", "q", false, "")
	if flags.Parse(args) != nil || flags.NArg() == 0 {
		return errors.New("usage: grep [-c] [-q] [-v] [-A LINES] PATTERN [FILE...]")
	}
	pattern, err := regexp.Compile(flags.Arg(0))
	if err != nil {
		return err
	}
	found, linesToPrint := 0, 0
	err = p.eachLine(flags.Args()[1:], func(line string) error {
		if pattern.MatchString(line) != *invert {
			found, linesToPrint = found+1, *after+1
		}
		linesToPrint--
		if linesToPrint < 0 || *count || *quiet {
			return nil
		}
		return p.println(line)
	})
	if err == nil && *count {
		err = p.println(strconv.Itoa(found))
	}
	if err == nil && found == 0 {
		return Exit(1)
	}
	return err
}

func cut(p *Process, args []string) error {
	flags := NewFlags("cut")
	delimiter, field := flags.StringP("delimiter", "d", "\t", ""), flags.IntP("fields", "f", 0, "")
	if flags.Parse(args) != nil || *field < 1 {
		return errors.New("usage: cut [-d DELIMITER] -f FIELD [FILE...]; to cut a link: fault cut FROM TO")
	}
	return p.eachLine(flags.Args(), func(line string) error {
		switch fields := strings.Split(line, *delimiter); {
		case *field <= len(fields):
			line = fields[*field-1]
		case len(fields) > 1:
			line = ""
		}
		return p.println(line)
	})
}
