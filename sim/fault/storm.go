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
	r.Story.Say("a storm of %v: lost %d, repeated %d, reordered %d, late %d permille, by up to %v",
		d, foul.Loss, foul.Repeat, foul.Reorder, foul.Tail, foul.DelayTail)
	for _, a := range r.Seats {
		for _, b := range r.Seats {
			if hit := f.yes(nameIf(!everywhere && a != b, "link."+a.Name+"."+b.Name), 400); a != b && (hit || everywhere) {
				r.World.Net().SetLinkWeather(a.Host, b.Host, foul)
			}
		}
	}
	r.After(d, func() {
		r.Story.Say("the storm is over")
		r.World.Net().SetWeather(r.Setup.Fair)
	})
	return true
}
