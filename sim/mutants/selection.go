package main

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// selection holds the flags that select mutants. A mutant must satisfy all of them.
type selection struct {
	only     string
	packages string
	untried  bool
	shard    string
}

// filter returns the selected mutants.
func (sel selection) filter(all []mutant, src *source, sc score) ([]mutant, error) {
	only, err := regexp.Compile(sel.only)
	if err != nil {
		return nil, fmt.Errorf("-only: %w", err)
	}
	for pattern := range strings.FieldsFuncSeq(sel.packages, isComma) {
		matches := func(f *sourceFile) bool { return matchPackage(pattern, f.dir()) }
		if !slices.ContainsFunc(src.files, matches) {
			return nil, fmt.Errorf("-package: no package matches %s", pattern)
		}
	}
	var selected []mutant
	for _, m := range all {
		_, tried := sc[m.number()]
		if only.MatchString(m.name) && !(sel.untried && tried) && sel.changesPackage(m, src) {
			selected = append(selected, m)
		}
	}
	return takeShard(selected, sel.shard)
}

func isComma(r rune) bool { return r == ',' }

// changesPackage reports whether m satisfies -package. A mutant that does not apply satisfies it,
// so that a move cannot drop it from the selection unnoticed.
func (sel selection) changesPackage(m mutant, src *source) bool {
	if sel.packages == "" {
		return true
	}
	replacements, err := src.locate(m)
	for _, r := range replacements {
		for pattern := range strings.FieldsFuncSeq(sel.packages, isComma) {
			if matchPackage(pattern, r.decl.file.dir()) {
				return true
			}
		}
	}
	return err != nil
}

// matchPackage matches a directory against a pattern such as ./node or ./node/....
func matchPackage(pattern, dir string) bool {
	prefix, recursive := strings.CutSuffix(pattern, "/...")
	prefix = path.Clean(prefix)
	return dir == prefix || recursive && (prefix == "." || strings.HasPrefix(dir, prefix+"/"))
}

// takeShard returns every Nth mutant from the Kth on, for a shard "K/N". Neighbouring mutants tend
// to cost the same, so interleaved shards take similar times.
func takeShard(mutants []mutant, shard string) ([]mutant, error) {
	if shard == "" {
		return mutants, nil
	}
	var k, n int
	if _, err := fmt.Sscanf(shard, "%d/%d\n", &k, &n); err != nil || k < 1 || k > n {
		return nil, fmt.Errorf("-shard: want K/N with 1 <= K <= N, not %q", shard)
	}
	var taken []mutant
	for i := k - 1; i < len(mutants); i += n {
		taken = append(taken, mutants[i])
	}
	return taken, nil
}
