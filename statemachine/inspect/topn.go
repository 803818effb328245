package inspect

import (
	"cmp"
	"slices"
)

// topN keeps the largest items. Among items of equal size it prefers those that were added first.
type topN[T any] struct {
	limit     int
	items     []sizedItem[T]
	threshold int64 // an item must be larger than this to be kept
}

type sizedItem[T any] struct {
	item T
	size int64
}

func (t *topN[T]) add(item T, size int64) {
	if size <= t.threshold {
		return
	}
	t.items = append(t.items, sizedItem[T]{item: item, size: size})
	if len(t.items) >= 2*t.limit {
		t.trim()
	}
}

// list returns the kept items, largest first.
func (t *topN[T]) list() (items []T) {
	t.trim()
	for _, i := range t.items {
		items = append(items, i.item)
	}
	return items
}

func (t *topN[T]) trim() {
	slices.SortStableFunc(t.items, func(a, b sizedItem[T]) int {
		return cmp.Compare(b.size, a.size)
	})
	if len(t.items) >= t.limit {
		t.items = t.items[:t.limit]
		t.threshold = t.items[t.limit-1].size
	}
}
