package links

import (
	"fmt"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// Protocol and ProtocolOldest are the newest and oldest peer protocol versions that this build
// supports.
const (
	Protocol       = format.Wire
	ProtocolOldest = format.WireOldest
)

// Verdict is the status code of a handshake.
type Verdict uint8

// Verdicts. All except Accepted and URLsRequested are rejections.
const (
	Accepted Verdict = iota
	// WrongCluster: the dialer belongs to another cluster.
	WrongCluster
	// WrongTarget: the dialer expected a different member.
	WrongTarget
	// UnknownMember: the dialer is not a known member.
	UnknownMember
	// RemovedMember: the dialer was removed from the cluster.
	RemovedMember
	// WrongVersion: one of the builds is too old to talk to the other.
	WrongVersion
	// WrongFormat: the dialer cannot read the format version that the listener may send.
	WrongFormat
	// URLsRequested: the dialer is not known yet. It is accepted once it has sent its peer URLs.
	URLsRequested
	// MemberListRequest: the dialer requested the member list, which follows.
	MemberListRequest
	// ReplacementRequest: the dialer has lost its data, and requests a replacement member.
	ReplacementRequest
)

// String describes the verdict, worded to follow "refused: ".
func (v Verdict) String() string {
	switch v {
	case Accepted:
		return "welcome"
	case WrongCluster:
		return "the members belong to different clusters"
	case WrongTarget:
		return "the address belongs to another member"
	case UnknownMember:
		return "not a member of the cluster"
	case RemovedMember:
		return "removed from the cluster"
	case WrongVersion:
		return "the two builds share no peer protocol; " + protocolHint
	case WrongFormat:
		return "its build does not support the cluster's format version; " + upgradeHint
	case URLsRequested:
		return "not known yet"
	case MemberListRequest:
		return "a non-member that requests the member list"
	case ReplacementRequest:
		return "a member that lost its data and requests a replacement"
	}
	return fmt.Sprintf("verdict %d", uint8(v))
}

const (
	upgradeHint  = "a newer build of detcd is needed there"
	protocolHint = "upgrade the older one. From 0.2.0 or older, stop all members first, or " +
		"upgrade them to 0.4.0 (see docs/upgrading.md#from-020-or-older)"
)

// Refuses reports whether the dialer is rejected as a member.
func (v Verdict) Refuses() bool { return v != Accepted && v != URLsRequested }

// OfMember reports whether the dialer appears to belong to the cluster. Its format versions then
// matter, even if its build is too old to be accepted.
func (v Verdict) OfMember() bool { return !v.Refuses() || v == WrongFormat }

// Handshake is the handshake message. Both sides send one, the dialer first.
type Handshake struct {
	// Version and Oldest are the newest and oldest protocol versions that the sender supports.
	Version, Oldest uint16
	Verdict         Verdict
	Formats         port.Formats
	Cluster         uint64
	From, To        port.MemberID
}

// hasCommonVersion reports whether the sender and this build share a protocol version.
func (g Handshake) hasCommonVersion() bool {
	return g.Oldest <= Protocol && g.Version >= ProtocolOldest
}

// isSupported is hasCommonVersion for a member's handshake, which has its format versions. It also
// excludes detcd 0.2.0. That has the protocol version of 0.3.0, but lacks parts of the health
// reports.
func (g Handshake) isSupported() bool {
	const protocolOf030, formatOf030 = 3, format.BackupLinks
	return g.hasCommonVersion() &&
		(g.Version > protocolOf030 || g.Formats.Reads.Newest >= formatOf030)
}

// isMemberListRequest reports whether the handshake is an anonymous request for the member list.
func (g Handshake) isMemberListRequest() bool {
	return g.Cluster == 0 && g.From == 0 && g.To == 0
}

// Self is a member's identity in handshakes, and the services that it offers to non-members.
type Self struct {
	ID      port.MemberID
	Cluster uint64
	// ServesMemberList is set if it serves the member list. ServesReplacement is set if it replaces
	// members that have lost their data.
	ServesMemberList, ServesReplacement bool
}

// NewHandshake returns this member's handshake message: a request, or a response with verdict v.
func (s Self) NewHandshake(to port.MemberID, v Verdict, f port.Formats) Handshake {
	return Handshake{Version: Protocol, Oldest: ProtocolOldest, Verdict: v, Formats: f,
		Cluster: s.Cluster, From: s.ID, To: to}
}

// Refusal is a failed handshake: the responder is not the expected peer, or it rejects this member.
type Refusal struct {
	Text string
	Why  Failure // the reason, for Link.Failed
}

func (r *Refusal) Error() string { return r.Text }

func newRefusal(reason Failure, format string, args ...any) error {
	return &Refusal{fmt.Sprintf(format, args...), reason}
}

var failureNames = [...]string{"no failure", "connection refused", "unreachable",
	"unexpected peer", "connection lost", "rejected by peer"}

// String describes the failure.
func (f Failure) String() string { return failureNames[f] }

var markWrongPeer = mark.Rare("an unexpected member responds at a peer's address")

// CheckResponse validates a handshake response. known reports whether the expected peer sent it. If
// err is nil, the connection may carry messages. f is this member's format versions.
func (s Self) CheckResponse(
	peer port.MemberID, g Handshake, f port.Formats,
) (known bool, err error) {
	known = g.Cluster == s.Cluster && g.From == peer
	markWrongPeer.HitIf(!known)
	switch {
	case g.Verdict.Refuses():
		reason := Rejected
		if !known {
			reason = OtherMember
		}
		return known, newRefusal(reason, "refused by %x of cluster %x: %v", uint64(g.From), g.Cluster, g.Verdict)
	case !known || g.To != s.ID:
		return known, newRefusal(OtherMember, "member %x of cluster %x responded instead of the "+
			"expected peer",
			uint64(g.From), g.Cluster)
	case !g.isSupported():
		return known, newRefusal(Rejected, "%v", WrongVersion)
	}
	if err := Readable(f, g.Formats.Reads); err != nil {
		return known, newRefusal(Rejected, "%v", err)
	}
	return known, nil
}

// Readable returns an error unless a peer that supports reads can read everything that a member
// with formats f may send.
func Readable(f port.Formats, reads format.Range) error {
	if f.Needs > reads.Newest {
		return fmt.Errorf("the peer's build supports %v, but the cluster is at version %d: %s",
			reads, f.Needs, upgradeHint)
	}
	return nil
}
