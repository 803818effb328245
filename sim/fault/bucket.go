package fault

import "github.com/detcd/detcd/sim/world"

// troublesBucket has the bucket for backups be away, full or slow, lose answers and deliver late.
func troublesBucket(r *Injector, f *strike) bool {
	t := world.BucketTrouble{Away: f.yes("away", 250), Full: f.yes("full", 150)}
	if f.yes("loses", 500) {
		t.LostAnswers, t.Late = int(f.between("answers", 200, 1000)), f.time("late", 0, 10*sec)
	}
	if f.yes("slow", 500) {
		t.Slow = f.time("slower", 100*ms, 6*sec)
	}
	d := f.duration()
	if r.Bucket == nil || r.Bucket.Trouble != (world.BucketTrouble{}) {
		return false
	}
	r.Story.Highlight("the backup bucket is unreliable for %v", d)
	r.Story.Say("bucket faults: %+v", t)
	r.Bucket.Trouble = t
	r.After(d, func() {
		if !r.Healed { // after that, the trouble is a scenario's
			mendBucket(r)
		}
	})
	return true
}

func mendBucket(r *Injector) {
	if r.Bucket != nil {
		r.Bucket.Trouble = world.BucketTrouble{}
	}
}
