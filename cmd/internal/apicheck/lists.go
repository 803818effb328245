package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	usersFile  = "api.txt"
	legacyFile = "api-legacy.txt"
)

// forUsers matches the facts of api.txt: make targets, the packages that are meant for users, and
// the names that those need from others. api-legacy.txt has the rest.
var forUsers = regexp.MustCompile(`^(make:|(embed|sim/detcdtest|node/inspectpb|netio/config)\.|` +
	`(netio/(discovery|server|tls|tracing)\.Config|node\.(History|Retained|ErrReopen))\b)`)

// closedNames is the number of package-level names that api-legacy.txt has without a reason. No
// name can leave the list, so the number never changes, and it exposes one that was added by hand.
const closedNames = 2183

// lists is the content of both files.
type lists struct {
	facts []string
	// reasons says why a name was added to the closed legacy list, which is allowed only if another
	// top-level folder needs it. The lines "# NAME: REASON" begin api-legacy.txt.
	reasons map[string]string
}

func readLists(dir string) (*lists, error) {
	l := &lists{reasons: map[string]string{}}
	for _, file := range []string{usersFile, legacyFile} {
		text, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSpace(line)
			if comment, ok := strings.CutPrefix(line, "# "); ok {
				name, reason, _ := strings.Cut(comment, ": ")
				l.reasons[name] = reason
			} else if line != "" {
				l.facts = append(l.facts, line)
			}
		}
	}
	return l, nil
}

func (l *lists) write(dir string) error {
	files := map[string][]byte{}
	for _, name := range slices.Sorted(maps.Keys(l.reasons)) {
		files[legacyFile] = fmt.Appendf(files[legacyFile], "# %s: %s\n", name, l.reasons[name])
	}
	for _, fact := range slices.Sorted(slices.Values(l.facts)) {
		name := legacyFile
		if forUsers.MatchString(fact) {
			name = usersFile
		}
		files[name] = append(files[name], fact+"\n"...)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// checkClosed refuses new package-level names that are not meant for users, unless they have a
// reason. New fields and methods of recorded types are allowed.
func (l *lists) checkClosed(added []string, closed int) error {
	known := l.withoutReason(l.facts)
	if len(known) != closed {
		return fmt.Errorf("%s has %d package-level names without a reason, but was closed with %d: "+
			"undo the edit, and use -record-api", legacyFile, len(known), closed)
	}
	refused := slices.DeleteFunc(l.withoutReason(added), func(name string) bool {
		return slices.Contains(known, name)
	})
	if len(refused) == 0 {
		return nil
	}
	return fmt.Errorf("these new names are not meant for users:\n%s\n"+
		"Unexport each, or move it under internal/. Only if another top-level folder needs it, "+
		"add the line \"# NAME: REASON\" to cmd/internal/apicheck/%s, and record it",
		strings.Join(refused, "\n"), legacyFile)
}

// packageLevelName matches node.Config in a fact about it, one of its members or a hidden type.
var packageLevelName = regexp.MustCompile(`^[^. ]+\.[^.# ]+`)

// withoutReason returns the package-level names of the legacy facts that have no reason, sorted.
func (l *lists) withoutReason(facts []string) (names []string) {
	for _, fact := range facts {
		name := packageLevelName.FindString(fact)
		if !forUsers.MatchString(fact) && l.reasons[name] == "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
