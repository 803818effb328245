package server

import "fmt"

// What a start has in memory, in bytes. This is measured: with these figures, stores of one to three
// million keys, in containers of ever less memory, begin to be killed within 10 % of what weight says.
const (
	// processBytes is what there is beside the data, and processLeast what there is for certain.
	processBytes, processLeast = 20 << 20, 8 << 20
	// keyBytes and versionBytes are what a key, and each of its versions, take beyond their bytes
	// in a snapshot. TestCost_BytesOfAKey of package statemachine measures both.
	keyBytes, versionBytes = 13, 27
	// outsideFrom is from which size on a value leaves the memory for a file (node.Limits.ValuesFrom).
	// outlineBytes is about what a snapshot has of it then, and outsideBytes what such a version takes
	// in memory beyond others.
	outsideFrom, outlineBytes, outsideBytes = 1<<10 + 1, 80, 64
	// briefBytes is what it takes instead of outsideBytes if a snapshot names it, unless it is a
	// difference or very large.
	briefBytes = 20
	// smallFrom is from which size on a value leaves where memory is short (node.Limits.SmallFrom).
	smallFrom = 256
	// unmeasured is how much more may be needed, in hundredths.
	unmeasured = 10
)

// versions are some of a state: of how many keys they are, how many, how many of these have a value
// outside of the memory, and their bytes in a snapshot. Of these, spare are those of small values that
// leave where memory is short.
type versions struct{ keys, count, outside, bytes, spare int64 }

// add counts a version of so many bytes.
func (v *versions) add(bytes int64, newKey bool) {
	if bytes >= outsideFrom {
		v.outside++
		bytes = outlineBytes
	} else if bytes >= smallFrom {
		v.spare += bytes - outlineBytes - outsideBytes
	}
	if newKey {
		v.keys++
	}
	v.count++
	v.bytes += bytes
}

// with returns both together.
func (v versions) with(o versions) versions {
	return versions{v.keys + o.keys, v.count + o.count, v.outside + o.outside, v.bytes + o.bytes, v.spare + o.spare}
}

// memory is what they take, if all small values stay.
func (v *versions) memory() int64 {
	return v.bytes + keyBytes*v.keys + versionBytes*v.count + outsideBytes*v.outside
}

// weight is what the files of a member hold that a start has to have in memory. The entries of the
// log after the snapshot are there as a whole before the first of them is applied.
type weight struct {
	snapshot versions
	named    int64 // of its versions, those whose values are in files
	log      int64 // bytes of the entries after the snapshot
	// added is what these entries add to the state as things mostly go, and certain what of it they
	// add in any case. half is what they have added for certain after half of their bytes: by then no
	// more than that half can have left the memory.
	added, certain, half versions
	// budget is how much the state may take before small values leave the memory; 0: any.
	budget int64
}

// of is what versions take, once the small values have left that are too many.
func (w *weight) of(v versions) int64 {
	all := v.memory()
	if w.budget == 0 {
		return all
	}
	return max(all-v.spare, min(all, w.budget))
}

// least is what the data takes for certain.
func (w *weight) least() int64 {
	saved := w.snapshot
	saved.bytes -= (outsideBytes - briefBytes) * w.named
	return max(w.of(saved)+w.log, w.of(saved.with(w.half))+w.log/2, w.of(saved.with(w.certain)))
}

// state is what keys and history take once the log is applied, if none of it goes on the way.
func (w *weight) state() int64 { return w.of(w.snapshot.with(w.added)) }

// enough is with how much memory a start is sure to succeed.
func (w *weight) enough() int64 { return withMargin(w.state() + w.log + processBytes) }

func withMargin(bytes int64) int64 { return bytes / 100 * (100 + unmeasured) }

// fit is whether a start fits into memory.
type fit uint8

const (
	fits fit = iota
	mayFit
	cannotFit
)

// within judges a start that may take so much. Half of it is always the data's, so that no limit is
// too low for a member without keys.
func (w *weight) within(limit int64) fit {
	switch {
	case min(processLeast, limit/2)+w.least() > limit:
		return cannotFit
	case w.state()+w.log > limit/2 && w.enough() > limit:
		return mayFit
	}
	return fits
}

// mebibytes rounds up.
func mebibytes(bytes int64) string { return fmt.Sprintf("%d MiB", (bytes+1<<20-1)>>20) }
