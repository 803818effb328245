package peer

import "fmt"

// CheckConsistency compares what the network was told with the state and the log, after a turn.
func (f *Formats) CheckConsistency() error {
	needs := max(f.env.Machine().Format(), f.newestInLog(), f.proposed)
	if f.announced.Needs != needs || f.announced.Origin != f.origin() {
		return fmt.Errorf("it has announced %+v, but needs format %d and has origin %d",
			f.announced, needs, f.origin())
	}
	return nil
}
