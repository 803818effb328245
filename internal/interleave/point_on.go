//go:build detcd_interleave

package interleave

// Reached, if not nil, is called at each scheduling point, and returns when the goroutine may
// continue. ready, if not nil, reports whether its next operation can proceed. Reached returns
// false if no schedule is being explored. Locks then block as usual.
//
// Set it only while no other goroutine runs.
var Reached func(ready func() bool) (explored bool)

// Point is a scheduling point: other goroutines may run first.
func Point() { Await(nil) }

// Await is a Point that also waits until ready reports true.
func Await(ready func() bool) (explored bool) { return Reached != nil && Reached(ready) }
