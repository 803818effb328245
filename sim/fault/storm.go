package fault

import (
	"time"

	"github.com/detcd/detcd/sim/world"
)

// storms gives some links, or all, foul weather: messages lost, repeated, late and out of order.
func storms(r *Injector, f *strike) bool {
	foul := world.Weather{Loss: f.below("loss", 400), Repeat: f.below("repeat", 400), Reorder: f.below("reorder", 1000), Tail: f.below("tail", 300),
		DelayLeast: f.time("delay", 0, 20*time.Millisecond), DelayTail: f.time("late", 0, 5*time.Second), BulkBytesPerSecond: 1 << 20}
	foul.DelayMost = foul.DelayLeast + f.time("more", 0, 100*time.Millisecond)
	d := f.duration()
	everywhere := f.yes("everywhere", 500)
	r.Story.Highlight("%s links drop %d%% and duplicate %d%% of messages for %v",
		allOrSome(everywhere), foul.Loss/10, foul.Repeat/10, d)
	r.Story.Say("they reorder %d%%, and delay %d%% by up to %v",
		foul.Reorder/10, foul.Tail/10, foul.DelayTail)
	for _, a := range r.Seats {
		for _, b := range r.Seats {
			if hit := f.yes(nameIf(!everywhere && a != b, "link."+a.Name+"."+b.Name), 400); a != b && (hit || everywhere) {
				r.World.Net().SetLinkWeather(a.Host, b.Host, foul)
			}
		}
	}
	r.After(d, func() {
		r.Story.Say("the links are back to normal")
		r.World.Net().SetWeather(r.Setup.Fair)
	})
	return true
}

func allOrSome(all bool) string {
	if all {
		return "all"
	}
	return "some"
}
