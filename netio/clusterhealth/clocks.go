package clusterhealth

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/node/inspectpb"
)

// MaxClockSkew is the skew that is no problem. A response may itself be some seconds old.
const MaxClockSkew = 5 * time.Second

// Clock is how far a member's clock is ahead of a reference.
type Clock struct {
	Member string
	Offset time.Duration
}

// ClockSkew returns one problem if the clocks are too far apart, or else none.
func ClockSkew(clocks []Clock) []*inspectpb.Problem {
	if len(clocks) == 0 {
		return nil
	}
	byOffset := func(a, b Clock) int { return cmp.Compare(a.Offset, b.Offset) }
	earliest := slices.MinFunc(clocks, byOffset)
	latest := slices.MaxFunc(clocks, byOffset)
	skew := latest.Offset - earliest.Offset
	if skew <= MaxClockSkew {
		return nil
	}
	return []*inspectpb.Problem{{
		Text: fmt.Sprintf("Clock skew: %s is %v ahead of %s.",
			latest.Member, skew.Round(time.Second), earliest.Member),
		Advice: "Synchronize the clocks with NTP. Certificates, tokens and log timestamps depend " +
			"on them.",
	}}
}

// Shift adds d to the times of events, to convert them to another member's clock.
func Shift(events []*inspectpb.Event, d time.Duration) {
	for _, e := range events {
		e.UnixMs += d.Milliseconds()
		if e.GetLastUnixMs() != 0 {
			e.LastUnixMs += d.Milliseconds()
		}
	}
}
