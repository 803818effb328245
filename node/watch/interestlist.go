package watch

// The lists that contain an interest, as indexes into Interest.slot.
const (
	hubList = iota
	setList
)

// interestList holds interests in insertion order. Removal leaves nil holes, until they exceed half
// the list.
type interestList struct {
	items     []*Interest
	holes     int
	slotIndex int // hubList or setList
}

func (l *interestList) len() int { return len(l.items) - l.holes }

func (l *interestList) add(i *Interest) {
	i.slot[l.slotIndex] = len(l.items)
	l.items = append(l.items, i)
}

func (l *interestList) remove(i *Interest) {
	l.items[i.slot[l.slotIndex]] = nil
	l.holes++
	if l.holes < 16 || l.holes <= len(l.items)/2 {
		return
	}
	kept := make([]*Interest, 0, l.len())
	for _, i := range l.items {
		if i != nil {
			i.slot[l.slotIndex] = len(kept)
			kept = append(kept, i)
		}
	}
	l.items = kept
	l.holes = 0
}
