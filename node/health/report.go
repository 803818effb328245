package health

import (
	"encoding/binary"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
)

// report is what a member tells a peer about itself. It is encoded as uvarints, in the order of the
// fields, with a 0 after walLatency. A later build may append more.
type report struct {
	// stamp is the sender's time. echo is the last stamp that it has of the receiver, or 0.
	stamp, echo port.Instant
	cause       Cause
	flags       flags
	// commit is a leader's commit index. A heartbeat itself has only what the follower matches.
	commit uint64
	// silence is the time since a leader's last round trip to a quorum began.
	silence time.Duration
	// quorumRTT is the result of a follower's survey. It is valid with surveyed.
	quorumRTT time.Duration
	// walLatency is the longest recent WAL write, including the one in flight.
	walLatency time.Duration
	// delay is a follower's vitals.delay, or the largest one in a leader's best quorum.
	delay time.Duration
	// interval is a leader's heartbeat interval.
	interval time.Duration
	// state describes a leader's. Only its Stored is here: the rest follows full, after 0.3.0.
	state core.Footprint
	// full are the voters that a leader knows to be DiskFull. Their number precedes them.
	full []port.MemberID
	// slowRead is catchUpReads.slowest. It comes last, and is omitted if it is 0, as by 0.4.0.
	slowRead time.Duration
}

type flags uint64

const (
	lowOnDisk flags = 1 << iota
	avoidsLeadership
	_ // up to version 0.4.0: a quorum of voters is Healthy
	// quorumHasSpace means that a quorum of working voters is not lowOnDisk.
	quorumHasSpace
	// probing asks the followers to measure their round trip to a quorum.
	probing
	probed
	// pong marks the response to a ping.
	pong
	_ // version 0.3.0: catch-up reads hang
	// otherQuorum means that a surveyed follower reaches a quorum without the leader.
	otherQuorum
	// outOfSpace means that the sender's space is core.Exhausted.
	outOfSpace
	// quorumNotExhausted means that a quorum of working voters is not outOfSpace.
	quorumNotExhausted
	// wantsSnapshot means that a full follower would regain space by the leader's state.
	wantsSnapshot
	// otherQuorumHasSpace is otherQuorum among the members that are not lowOnDisk.
	otherQuorumHasSpace
	_ // version 0.3.0: the leader has stepped down
	// otherQuorumIsFast is otherQuorum among the members with fast disks and enough space.
	otherQuorumIsFast
)

func (f flags) has(flag flags) bool { return f&flag != 0 }

// when returns f if the condition holds, and no flag otherwise.
func (f flags) when(condition bool) flags {
	if condition {
		return f
	}
	return 0
}

// allFields is how many numbers precede the members in report.full.
const allFields = 13

// appendTo omits what would exceed wire.MaxReportBytes: all after full, and then full members.
// So many are full only for a moment, as no quorum goes on without them.
func (r *report) appendTo(b []byte) []byte {
	limit := len(b) + wire.MaxReportBytes
	for _, n := range [allFields - 1]uint64{
		uint64(r.stamp), uint64(r.echo), uint64(r.cause), uint64(r.flags), r.commit,
		uint64(r.silence), uint64(r.quorumRTT), uint64(r.walLatency), 0,
		uint64(r.delay), uint64(r.interval), uint64(r.state.Stored),
	} {
		b = binary.AppendUvarint(b, n)
	}
	full := r.full[:min(len(r.full), (limit-len(b)-1)/binary.MaxVarintLen64)]
	b = binary.AppendUvarint(b, uint64(len(full)))
	for _, id := range full {
		b = binary.AppendUvarint(b, uint64(id))
	}
	short := len(b)
	for _, n := range [...]int64{r.state.Memory, r.state.Keys, r.state.Compacted} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	if r.slowRead > 0 {
		b = binary.AppendUvarint(b, uint64(r.slowRead))
	}
	if len(b) > limit {
		return b[:short]
	}
	return b
}

// decodeReport decodes a report.
func decodeReport(b []byte) (report, error) {
	n := make([]uint64, 0, allFields+4)
	for len(b) > 0 {
		value, size := binary.Uvarint(b)
		if size <= 0 {
			return report{}, wire.ErrShortMessage
		}
		n = append(n, value)
		b = b[size:]
	}
	if len(n) < allFields || uint64(len(n)-allFields) < n[allFields-1] {
		return report{}, wire.ErrShortMessage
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
	r.delay = time.Duration(n[9])
	r.interval = time.Duration(n[10])
	r.state.Stored = int64(n[11])
	for _, id := range n[allFields:][:n[12]] {
		r.full = append(r.full, port.MemberID(id))
	}
	rest := n[allFields:][n[12]:]
	if len(rest) >= 3 {
		r.state.Memory = int64(rest[0])
		r.state.Keys = int64(rest[1])
		r.state.Compacted = int64(rest[2])
	}
	if len(rest) >= 4 {
		r.slowRead = time.Duration(rest[3])
	}
	return r, nil
}
