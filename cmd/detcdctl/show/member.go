package show

import (
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// MemberAdd shows that a member was added.
func MemberAdd(r *pb.MemberAddResponse) Printable {
	as := ""
	if r.GetMember().GetIsLearner() {
		as = " as learner"
	}
	return Printable{
		message: r,
		hexJSON: func() any {
			return struct {
				Header  *hexHeader   `json:"header"`
				Member  *hexMember   `json:"member"`
				Members []*hexMember `json:"members"`
			}{newHexHeader(r.GetHeader()), newHexMember(r.GetMember()), newHexMembers(r.GetMembers())}
		},
		simple: simpleLine("Member %16x added%s to cluster %16x", r.GetMember().GetID(), as, r.GetHeader().GetClusterId()),
	}
}

// MemberRemove shows that a member was removed.
func MemberRemove(id uint64, r *pb.MemberRemoveResponse) Printable {
	return memberChange(r, "removed from", id)
}

// MemberUpdate shows that a member's peer URLs were updated.
func MemberUpdate(id uint64, r *pb.MemberUpdateResponse) Printable {
	return memberChange(r, "updated in", id)
}

// MemberPromote shows that a learner was promoted.
func MemberPromote(id uint64, r *pb.MemberPromoteResponse) Printable {
	return memberChange(r, "promoted in", id)
}

// MemberList lists the members.
func MemberList(r *pb.MemberListResponse) Printable {
	return Printable{
		message: r,
		hexJSON: func() any { return newHexMembership(r) },
		simple: func(w *simpleWriter) {
			_, rows := memberTable(r)
			w.joinRows(rows)
		},
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			for _, m := range r.GetMembers() {
				w.id("ID", m.GetID())
				w.quoted("Name", []byte(m.GetName()))
				for _, u := range m.GetPeerURLs() {
					w.quoted("PeerURL", []byte(u))
				}
				for _, u := range m.GetClientURLs() {
					w.quoted("ClientURL", []byte(u))
				}
				w.value("IsLearner", m.GetIsLearner())
				w.WriteByte('\n')
			}
		},
		table: func() ([]string, rows) { return memberTable(r) },
	}
}

func memberTable(r *pb.MemberListResponse) (header []string, rows rows) {
	for _, m := range r.GetMembers() {
		status := "started"
		if m.GetName() == "" { // a member publishes its name when it starts
			status = "unstarted"
		}
		rows = append(rows, []string{
			hexID(m.GetID()), status, m.GetName(), strings.Join(m.GetPeerURLs(), ","), strings.Join(m.GetClientURLs(), ","),
			strconv.FormatBool(m.GetIsLearner()),
		})
	}
	return []string{"ID", "Status", "Name", "Peer Addrs", "Client Addrs", "Is Learner"}, rows
}

func hexID(id uint64) string { return strconv.FormatUint(id, 16) }

// membershipResponse is any response that lists the members.
type membershipResponse interface {
	messageWithHeader
	GetMembers() []*pb.Member
}

func memberChange(message membershipResponse, action string, id uint64) Printable {
	return Printable{
		message: message,
		hexJSON: func() any { return newHexMembership(message) },
		simple:  simpleLine("Member %16x %s cluster %16x", id, action, message.GetHeader().GetClusterId()),
	}
}

// With --hex, JSON has IDs as hexadecimal strings, in member responses only.
type (
	hexMembership struct {
		Header  *hexHeader   `json:"header"`
		Members []*hexMember `json:"members"`
	}
	hexHeader struct {
		ClusterID string `json:"cluster_id"`
		MemberID  string `json:"member_id"`
		Revision  int64  `json:"revision,omitempty"`
		RaftTerm  uint64 `json:"raft_term,omitempty"`
	}
	hexMember struct {
		ID         string   `json:"ID"`
		Name       string   `json:"name,omitempty"`
		PeerURLs   []string `json:"peerURLs,omitempty"`
		ClientURLs []string `json:"clientURLs,omitempty"`
		IsLearner  bool     `json:"isLearner,omitempty"`
	}
)

func newHexMembership(m membershipResponse) hexMembership {
	return hexMembership{newHexHeader(m.GetHeader()), newHexMembers(m.GetMembers())}
}

func newHexHeader(h *pb.ResponseHeader) *hexHeader {
	return &hexHeader{hexID(h.GetClusterId()), hexID(h.GetMemberId()), h.GetRevision(), h.GetRaftTerm()}
}

func newHexMember(m *pb.Member) *hexMember {
	return &hexMember{hexID(m.GetID()), m.GetName(), m.GetPeerURLs(), m.GetClientURLs(), m.GetIsLearner()}
}

func newHexMembers(members []*pb.Member) []*hexMember {
	out := make([]*hexMember, 0, len(members)) // not nil: "members" is a list even if empty
	for _, m := range members {
		out = append(out, newHexMember(m))
	}
	return out
}
