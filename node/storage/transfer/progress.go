package transfer

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// progressInterval is the interval at which a transfer logs its progress.
const progressInterval = 10 * time.Second

// Progress describes a snapshot that is being sent.
type Progress struct {
	To      port.MemberID
	Percent int
	// Remaining is the time that the rest takes at the mean speed so far, or 0 if that is unknown.
	Remaining time.Duration
}

// Progress describes the snapshots in flight. It is called between turns too, so it must not call
// Leader.Now, which would fix the time of the next turn.
func (s *Sender) Progress() (all []Progress) {
	for _, o := range s.outgoing {
		all = append(all, o.progress(o.lastSent))
	}
	return all
}

func (o *outgoing) progress(now port.Instant) Progress {
	done := time.Duration(min(o.permille, 999))
	if o.base == 0 || done == 0 {
		return Progress{To: o.to}
	}
	remaining := now.Sub(o.startedAt) / done * (1000 - done)
	return Progress{o.to, int(done / 10), max(time.Second, remaining.Round(time.Second))}
}

func (s *Sender) maybeLogProgress(o *outgoing, now port.Instant) {
	if now.Sub(max(o.startedAt, o.loggedAt)) < progressInterval {
		return
	}
	o.loggedAt = now
	if p := o.progress(now); p.Remaining > 0 {
		s.options.Logger.Log(port.Info, "snapshot transfer in progress", "to", o.to,
			"percent", p.Percent, "remaining", p.Remaining)
	}
}
