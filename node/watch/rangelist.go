package watch

// The lists that contain an interest, as indexes into WatchedRange.slot.
const (
	registryList = iota
	setList
)

// rangeList holds interests in insertion order. Removal leaves nil holes, until they exceed half
// the list.
type rangeList struct {
	items     []*WatchedRange
	holes     int
	slotIndex int // registryList or setList
}

func (l *rangeList) len() int { return len(l.items) - l.holes }

func (l *rangeList) add(i *WatchedRange) {
	i.slot[l.slotIndex] = len(l.items)
	l.items = append(l.items, i)
}

func (l *rangeList) remove(i *WatchedRange) {
	l.items[i.slot[l.slotIndex]] = nil
	l.holes++
	if l.holes < 16 || l.holes <= len(l.items)/2 {
		return
	}
	kept := make([]*WatchedRange, 0, l.len())
	for _, i := range l.items {
		if i != nil {
			i.slot[l.slotIndex] = len(kept)
			kept = append(kept, i)
		}
	}
	l.items = kept
	l.holes = 0
}
