package runbook

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	headingLine = regexp.MustCompile(`^#+ (.*)`)
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	stepLine    = regexp.MustCompile(`^(\d+)\. `)
	numberOrID  = regexp.MustCompile(`\b(?:[0-9a-f]{12,}|\d+)\b`)
)

// printedStep is a step as its page shows it.
type printedStep struct {
	commands []string
	output   []string
}

// parse returns the numbered steps under the heading with this anchor.
func parse(page, anchor string) ([]printedStep, error) {
	var steps []printedStep
	var inSection, inStep, fenced bool
	for line := range strings.SplitSeq(strings.ReplaceAll(page, "\\\n", ""), "\n") {
		text := strings.TrimSpace(line)
		last := len(steps) - 1
		switch {
		case text == "":
		case strings.HasPrefix(text, "```"):
			fenced = !fenced
		case fenced:
			if inStep {
				steps[last].output = append(steps[last].output, text)
			}
		case headingLine.MatchString(line):
			title := strings.ToLower(headingLine.FindStringSubmatch(line)[1])
			inSection = strings.ReplaceAll(notInAnchor.ReplaceAllString(title, ""), " ", "-") == anchor
			inStep = false
		case inSection && stepLine.MatchString(line):
			if number := stepLine.FindStringSubmatch(line)[1]; number != strconv.Itoa(len(steps)+1) {
				return nil, fmt.Errorf("step %s follows step %d", number, len(steps))
			}
			steps = append(steps, printedStep{})
			inStep = true
		case line[0] != ' ':
			inStep = false
		case inStep && strings.HasPrefix(line, "       "):
			steps[last].commands = append(steps[last].commands, text)
		case inStep && len(steps) < 10 && strings.HasPrefix(line, "    "):
			return nil, fmt.Errorf("indent text by 3 spaces, and commands by 7: %s", text)
		}
	}
	if len(steps) == 0 {
		return nil, fmt.Errorf("no heading #%s has numbered steps", anchor)
	}
	return steps, nil
}

// matchOutput checks that each expected line is part of a different line of the output.
func matchOutput(expected []string, output string) error {
	collapse := func(line string) string { return strings.Join(strings.Fields(line), " ") }
	lines := strings.Split(output, "\n")
	for _, want := range expected {
		pattern := numberOrID.ReplaceAllString(regexp.QuoteMeta(collapse(want)), `[0-9a-f]+`)
		matcher := regexp.MustCompile(strings.NewReplacer(" …", ".*", "…", ".*").Replace(pattern))
		i := slices.IndexFunc(lines, func(l string) bool { return matcher.MatchString(collapse(l)) })
		if i < 0 {
			return fmt.Errorf("the output lacks the documented line %q", want)
		}
		lines = slices.Delete(lines, i, i+1)
	}
	return nil
}
