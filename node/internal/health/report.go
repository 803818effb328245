package health

import (
	"encoding/binary"
	"time"

	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
)

// report is what a member tells a peer about itself. It is encoded as uvarints, in the order of the
// fields. A later build may append more.
type report struct {
	// stamp is the sender's time. echo is the last stamp that it has of the receiver, or 0.
	stamp, echo port.Instant
	cause       Cause
	flags       flags
	// commit is a leader's commit index. A heartbeat itself has only what the follower matches.
	commit uint64
	// silence is the time since a leader's last round trip to a quorum began.
	silence time.Duration
	// quorumRTT is the result of a follower's survey. It is final with surveyed.
	quorumRTT time.Duration
	// walLatency is the longest recent WAL write, including the one in flight.
	walLatency time.Duration
	// successors is a leader's survey.successors. It is encoded only with surveying.
	successors voterSet
}

type flags uint64

const (
	lowOnDisk flags = 1 << iota
	avoidsLeadership
	// quorumHealthy and quorumHasSpace are the leader's summary of the voters.
	quorumHealthy
	quorumHasSpace
	// surveying asks the followers to measure their round trip to a quorum.
	surveying
	surveyed
	// pong marks the response to a ping.
	pong
	// catchUpStalled means that the sender's CatchUpLane hangs.
	catchUpStalled
	// otherQuorum means that a surveyed follower reaches a quorum without the leader.
	otherQuorum
)

func (f flags) has(flag flags) bool { return f&flag != 0 }

// when returns f if the condition holds, and no flag otherwise.
func (f flags) when(condition bool) flags {
	if condition {
		return f
	}
	return 0
}

// reportFields is the number of fields that every report has.
const reportFields = 8

func (r *report) appendTo(b []byte) []byte {
	for _, n := range [reportFields]uint64{
		uint64(r.stamp), uint64(r.echo), uint64(r.cause), uint64(r.flags), r.commit,
		uint64(r.silence), uint64(r.quorumRTT), uint64(r.walLatency),
	} {
		b = binary.AppendUvarint(b, n)
	}
	if r.flags.has(surveying) {
		b = binary.AppendUvarint(b, uint64(r.successors))
	}
	return b
}

func decodeReport(b []byte) (report, error) {
	var n [reportFields]uint64
	for i := range n {
		value, size := binary.Uvarint(b)
		if size <= 0 {
			return report{}, wire.ErrShortMessage
		}
		n[i] = value
		b = b[size:]
	}
	r := report{
		stamp:      port.Instant(n[0]),
		echo:       port.Instant(n[1]),
		cause:      Cause(n[2]),
		flags:      flags(n[3]),
		commit:     n[4],
		silence:    time.Duration(n[5]),
		quorumRTT:  time.Duration(n[6]),
		walLatency: time.Duration(n[7]),
	}
	if r.flags.has(surveying) && len(b) > 0 { // an older build's report ends here
		set, size := binary.Uvarint(b)
		if size <= 0 {
			return report{}, wire.ErrShortMessage
		}
		r.successors = voterSet(set)
	}
	return r, nil
}
