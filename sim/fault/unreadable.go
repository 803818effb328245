package fault

// unreadables make sectors of members' disks fail to be read, while they run.
func unreadables(r *Injector, f *strike) bool {
	struck := false
	for _, s := range f.afflicted() {
		if p, ok := pickPlace(s, f.rest()); ok && p.disk.Spoil(p.file, p.off) {
			r.Story.Say("a sector of a disk of %s can't be read any more, at %d of %s", s.Name, p.off, p.file)
			r.Counts.Unreadable++
			struck = true
		}
	}
	return struck
}
