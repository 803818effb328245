package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
)

const scoreHeader = `What catches each mutant, as recorded by "make mutants". The columns are:
- the mutant's number;
- the kind of run that catches it (detcd-sim -kind);
- the kill rate: how many runs of that kind failed, of how many;
- the minimized failure, as members/requests/faults+features (?: no plan has it; -: unknown);
- the violated invariant, or the test. A star means that no other invariant caught the mutant.
`

const (
	notCaught = "NOT CAUGHT"
	notTried  = "not tried"
)

// score is the content of the score file, by the mutants' numbers. It omits untried mutants.
type score map[string]scoreLine

type scoreLine struct {
	kind, rate string // as in result
	size       string // result.Size
	by         string // the invariant, the test, or notCaught
	alone      bool
}

// readScore reads a score file. A missing file is empty.
func readScore(path string) (score, error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	s := make(score)
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), " ", 5)
		if _, err := strconv.Atoi(fields[0]); err != nil || len(fields) < 5 {
			continue // the header, or notTried
		}
		var l scoreLine
		l.kind = strings.TrimPrefix(fields[1], "-")
		l.rate = strings.TrimPrefix(fields[2], "-")
		l.size = strings.TrimPrefix(fields[3], "-")
		l.by, l.alone = strings.CutSuffix(fields[4], " *")
		s[fields[0]] = l
	}
	return s, nil
}

// record updates the line of a mutant. If it still violates the same invariant, it
// keeps the columns that a quick run does not measure.
func (s score) record(number string, r result) {
	l := scoreLine{r.Kind, r.rate(), r.Size, strings.TrimPrefix(r.By, testPrefix), r.Alone}
	if !r.Caught {
		l.by = notCaught
	}
	if old := s[number]; old.by == l.by {
		l.size = cmp.Or(l.size, old.size)
		l.alone = l.alone || old.alone && r.Also == ""
	}
	s[number] = l
}

func (l scoreLine) String() string {
	text := strings.Join(
		[]string{cmp.Or(l.kind, "-"), cmp.Or(l.rate, "-"), cmp.Or(l.size, "-"), l.by}, " ")
	if l.alone {
		text += " *"
	}
	return text
}

// updateScore rewrites a score file with a line for each mutant. A mutant without a result keeps
// its line.
func updateScore(path string, mutants []mutant, results map[string]result) error {
	s, err := readScore(path)
	if err != nil {
		return err
	}
	var text strings.Builder
	text.WriteString(scoreHeader)
	for _, m := range mutants {
		if r, ok := results[m.name]; ok && r.covers(m) {
			s.record(m.number(), r)
		}
		if l, ok := s[m.number()]; ok {
			fmt.Fprintln(&text, m.number(), l)
		} else {
			fmt.Fprintln(&text, m.number(), notTried)
		}
	}
	return os.WriteFile(path, []byte(text.String()), 0o644)
}
