package links

import (
	"fmt"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// Protocol is the version of the protocol between members that this build speaks, and
// ProtocolOldest the oldest that it still can.
const (
	Protocol       = format.Wire
	ProtocolOldest = format.WireOldest
	// payloadVersion brought WhereAreYou and AboutUs: more is said than fits in a greeting.
	payloadVersion = 2
	// DuplexVersion brought messages in both directions on a connection.
	DuplexVersion = 3
)

// Verdict is the answer to a greeting.
type Verdict uint8

// Verdicts. All but Welcome and WhereAreYou refuse.
const (
	Welcome Verdict = iota
	// WrongCluster: the dialler belongs to another cluster.
	WrongCluster
	// WrongTarget: the dialler looks for another member than the one it has reached.
	WrongTarget
	// UnknownMember: the dialler is no member, as far as the other one knows.
	UnknownMember
	// RemovedMember: the dialler was a member, and has been removed.
	RemovedMember
	// WrongVersion: there is no version of the protocol that both speak.
	WrongVersion
	// WrongFormat: the dialler does not read the format version that the other one may send.
	WrongFormat
	// WhereAreYou: the dialler is not known yet. It is let in once it has said where it can be
	// reached.
	WhereAreYou
	// AboutUs: the dialler has asked who the members are, and is told.
	AboutUs
	// ReplaceMe: the dialler says that its data is lost, and asks for a new member in its place.
	ReplaceMe
)

// String says the reason in words, to follow "refused: ".
func (v Verdict) String() string {
	switch v {
	case Welcome:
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
		return "no common peer protocol version"
	case WrongFormat:
		return "its build does not support the cluster's format version; " + upgradeHint
	case WhereAreYou:
		return "not known yet"
	case AboutUs:
		return "a non-member that requests the member list"
	case ReplaceMe:
		return "a member that lost its data and requests a replacement"
	}
	return fmt.Sprintf("verdict %d", uint8(v))
}

const upgradeHint = "a newer build of detcd is needed there"

// Refuses says that the dialler is not let in as a member.
func (v Verdict) Refuses() bool { return v != Welcome && v != WhereAreYou }

// OfMember says that the dialler belongs to the cluster, as far as one can know. What it says of
// format versions is worth knowing, also where its build is too old to be let in.
func (v Verdict) OfMember() bool { return !v.Refuses() || v == WrongFormat }

// Greeting is what both sides of a connection say first, the dialler before the other.
type Greeting struct {
	// Version and Oldest are the newest and the oldest version of the protocol that the sender
	// speaks.
	Version, Oldest uint16
	Verdict         Verdict
	Formats         port.Formats
	Cluster         uint64
	From, To        port.MemberID
}

// hasCommonVersion says whether there is a version of the protocol that both speak.
func (g Greeting) hasCommonVersion() bool {
	return g.Oldest <= Protocol && g.Version >= ProtocolOldest
}

// Duplex says whether messages may go both ways on the connection. Before DuplexVersion they go
// only from the one who has dialled.
func (g Greeting) Duplex() bool { return min(g.Version, Protocol) >= DuplexVersion }

// isMemberListRequest says that the greeting is that of somebody who wants to know who the members are.
func (g Greeting) isMemberListRequest() bool {
	return g.Cluster == 0 && g.From == 0 && g.To == 0 && g.Version >= payloadVersion
}

// Self is what a member says of itself, and what it does for others than members.
type Self struct {
	ID      port.MemberID
	Cluster uint64
	// Tells: it tells whoever asks who the members are. Replaces: it has a new member take the
	// place of one that has lost its data.
	Tells, Replaces bool
}

// Greet is what the member says to another one: first, or as the answer v.
func (s Self) Greet(to port.MemberID, v Verdict, f port.Formats) Greeting {
	return Greeting{Version: Protocol, Oldest: ProtocolOldest, Verdict: v, Formats: f,
		Cluster: s.Cluster, From: s.ID, To: to}
}

// Refusal says why whoever answers at a peer's address is of no use: it is not the peer, or it does
// not want this member.
type Refusal struct {
	Text string
	Why  Failure
}

func (r *Refusal) Error() string { return r.Text }

func newRefusal(reason Failure, format string, args ...any) error {
	return &Refusal{fmt.Sprintf(format, args...), reason}
}

var failureNames = [...]string{"no failure", "connection refused", "unreachable",
	"unexpected peer", "connection lost", "rejected by peer"}

// String says it in words.
func (f Failure) String() string { return failureNames[f] }

var markWrongPeer = mark.Rare("another member answers at the address of the one that is dialled")

// Answered judges what comes back when the member has greeted a peer. known says that the peer
// itself has answered. Without an error, messages may go over the connection. f is what this member
// says of format versions.
func (s Self) Answered(peer port.MemberID, g Greeting, f port.Formats) (known bool, err error) {
	known = g.Cluster == s.Cluster && g.From == peer
	markWrongPeer.HitIf(!known)
	switch {
	case g.Verdict.Refuses():
		reason := TurnedAway
		if !known {
			reason = SomebodyElse
		}
		return known, newRefusal(reason, "refused by %x of cluster %x: %v", uint64(g.From), g.Cluster, g.Verdict)
	case !known || g.To != s.ID:
		return known, newRefusal(SomebodyElse, "member %x of cluster %x responded instead of the "+
			"expected peer",
			uint64(g.From), g.Cluster)
	case !g.hasCommonVersion():
		return known, newRefusal(TurnedAway, "the peer speaks versions %d to %d of the peer protocol",
			g.Oldest, g.Version)
	}
	if err := Readable(f, g.Formats.Reads.Known()); err != nil {
		return known, newRefusal(TurnedAway, "%v", err)
	}
	return known, nil
}

// Readable says whether who reads these format versions can read all that a member may send which
// says f of itself. An error says what is missing.
func Readable(f port.Formats, reads format.Range) error {
	if f.Needs > reads.Newest {
		return fmt.Errorf("the peer's build supports %v, but the cluster is at version %d: %s",
			reads, f.Needs, upgradeHint)
	}
	return nil
}
