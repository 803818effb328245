package sim

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"sort"
	"strings"

	"github.com/detcd/detcd/internal/mark"
)

// Marks counts the runs that reached each coverage point (see package mark).
type Marks []MarkTotal

// MarkTotal is the coverage of one mark.
type MarkTotal struct {
	Name   string
	Rare   bool   // the fixed set of seeds need not reach it
	Staged bool   // no seed has to reach it
	Where  string // its declaration, as file:line
	Seeds  uint64 // number of seeds that reached it
	// Lowest are the lowest of these seeds, sorted.
	Lowest []uint64
}

// maxLowestSeeds limits MarkTotal.Lowest.
const maxLowestSeeds = 3

// add records the marks that a run reached.
func (ma *Marks) add(seed uint64, reached []string) {
	if *ma == nil {
		for _, m := range mark.All() {
			file, line := m.Where()
			*ma = append(*ma, MarkTotal{Name: m.Name, Rare: m.Rare, Staged: m.Staged,
				Where: fmt.Sprintf("%s:%d", file, line)})
		}
	}
	for i := range *ma {
		m := &(*ma)[i]
		if !slices.Contains(reached, m.Name) {
			continue
		}
		m.Seeds++
		pos, _ := slices.BinarySearch(m.Lowest, seed)
		m.Lowest = slices.Insert(m.Lowest, pos, seed)
		m.Lowest = m.Lowest[:min(len(m.Lowest), maxLowestSeeds)]
	}
}

// ManySeeds are enough to reach every mark that is not staged.
const ManySeeds = 3000

// Missing returns the unreached marks that the fixed seeds must reach or, if many is set, that
// ManySeeds must.
func (ma Marks) Missing(many bool) Marks {
	return slices.DeleteFunc(slices.Clone(ma), func(m MarkTotal) bool {
		return m.Seeds > 0 || m.Staged || m.Rare && !many
	})
}

// maxRarestMarks limits the reached marks in the short table.
const maxRarestMarks = 8

// Table lists the marks, unreached ones first and then the rarest. Unless full is set, it omits the
// rest.
func (ma Marks) Table(full bool) string {
	sorted := slices.Clone(ma)
	slices.SortStableFunc(sorted, func(a, b MarkTotal) int { return cmp.Compare(a.Seeds, b.Seeds) })
	unreached := sort.Search(len(sorted), func(i int) bool { return sorted[i].Seeds > 0 })
	var b strings.Builder
	fmt.Fprintf(&b, "%d of %d reached", len(ma)-unreached, len(ma))
	if !full {
		sorted = sorted[:min(len(sorted), unreached+maxRarestMarks)]
		b.WriteString("; the rarest, with the number of seeds that reached them (-marks lists all):")
	}
	b.WriteString("\n")
	for _, m := range sorted {
		fmt.Fprintf(&b, "%13d  %s (%s%s)\n", m.Seeds, m.Name, m.Where, m.seedsNote())
	}
	return b.String()
}

// seedsNote lists the seeds that reached a mark, if they are few.
func (m *MarkTotal) seedsNote() string {
	if m.Seeds == 0 && m.Staged {
		return "; a test reaches it"
	}
	if m.Seeds == 0 || m.Seeds > maxLowestSeeds {
		return ""
	}
	return "; seeds " + strings.Trim(fmt.Sprint(m.Lowest), "[]")
}

// WriteRare writes a line for each seed that reached a rarely reached mark, with its replay command
// and those marks.
func (ma Marks) WriteRare(to io.Writer) error {
	names := map[uint64][]string{}
	for _, m := range ma {
		if m.Seeds > maxLowestSeeds {
			continue
		}
		for _, seed := range m.Lowest {
			names[seed] = append(names[seed], m.Name)
		}
	}
	for _, seed := range slices.Sorted(maps.Keys(names)) {
		if _, err := fmt.Fprintf(to, "go test ./sim -seed=%d  # %s\n", seed, strings.Join(names[seed], "; ")); err != nil {
			return err
		}
	}
	return nil
}
