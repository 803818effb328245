package services

import (
	"cmp"
	"time"

	"github.com/detcd/detcd/netio/door/wire"
	"github.com/detcd/detcd/node/watch"
)

// A revision of many megabytes is read as it is sent (watch.Large).

const (
	// defaultLargePinned is for how long a compaction leaves such a revision alone while it is sent.
	defaultLargePinned = time.Minute
	// wholeCopies is how many times its size a response weighs that is made in one piece. As JSON
	// it takes about nine times its size, and Memory.Take counts each byte twice.
	wholeCopies = 6
)

// sendsPieces says whether the stream can send one message in pieces.
func (s *watching) sendsPieces() bool {
	inner, ok := s.stream.(*stream).ServerStream.(interface{ SendsPieces() bool })
	return ok && inner.SendsPieces()
}

// roomForWhole is watch.Options.Whole.
func (s *watching) roomForWhole(bytes int) bool {
	memory := s.server.gate.Memory
	return s.sendsPieces() || memory == nil || memory.Take(wholeCopies*int64(bytes))
}

// unpinLater has the view of a step's large responses released in time, if the client is slow. Call
// sent when they are sent.
func (s *watching) unpinLater() (sent func()) {
	timer := time.AfterFunc(cmp.Or(s.server.config.largePinned, defaultLargePinned), s.watch.Unpin)
	return func() {
		timer.Stop()
		s.watch.Unpin()
	}
}

func isLarge(r watch.Response) bool { return r.Large != nil }

// sendLarge sends a response whose events are not in memory. It waits for the client.
func (s *watching) sendLarge(h wire.Header, r *watch.Response) error {
	if !r.Fragment && s.sendsPieces() {
		return s.stream.SendMsg(s.encoder.Encode(h, r))
	}
	for part, err := range r.Messages() {
		if err == nil {
			err = s.stream.SendMsg(s.encoder.Encode(h, &part))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
