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

func (r *interestList) len() int { return len(r.items) - r.holes }

func (r *interestList) add(i *Interest) {
	i.slot[r.slotIndex] = len(r.items)
	r.items = append(r.items, i)
}

func (r *interestList) remove(i *Interest) {
	r.items[i.slot[r.slotIndex]] = nil
	r.holes++
	if r.holes < 16 || r.holes <= len(r.items)/2 {
		return
	}
	kept := make([]*Interest, 0, r.len())
	for _, i := range r.items {
		if i != nil {
			i.slot[r.slotIndex] = len(kept)
			kept = append(kept, i)
		}
	}
	r.items = kept
	r.holes = 0
}
