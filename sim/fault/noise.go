package fault

// noises have bits flip in messages between members, on some links or on all. What arrives is what was sent, or does not arrive: whatever a member makes of a damaged
// message would break another promise.
func noises(r *Injector, f *strike) bool {
	permille, d, everywhere := 1+f.below("more", 100), f.duration(), f.yes("everywhere", 500)
	r.Story.Highlight("bit flips in %.1f%% of messages on %s links for %v",
		float64(permille)/10, allOrSome(everywhere), d)
	for _, a := range r.Seats {
		for _, b := range r.Seats {
			if hit := f.yes(nameIf(!everywhere && a != b, "link."+a.Name+"."+b.Name), 300); a != b && (hit || everywhere) {
				r.World.Net().SetNoise(a.Host, b.Host, permille)
			}
		}
	}
	r.After(d, func() { silence(r) })
	return true
}

// silence ends all noise.
func silence(r *Injector) {
	for _, a := range r.Seats {
		for _, b := range r.Seats {
			r.World.Net().SetNoise(a.Host, b.Host, 0)
		}
	}
}
