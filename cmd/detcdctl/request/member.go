package request

import (
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// MemberList holds the flags of member list.
type MemberList struct{ consistency string }

// Register adds the flags to a set.
func (l *MemberList) Register(fs *pflag.FlagSet) {
	fs.StringVar(&l.consistency, "consistency", "l",
		"l: linearizable; s: serializable (may be stale)")
}

// Request returns the list request.
func (l *MemberList) Request(args []string) (*pb.MemberListRequest, error) {
	if err := checkArgCount(args, 0, "member list command accepts no arguments"); err != nil {
		return nil, err
	}
	serializable, err := Serializable(l.consistency)
	if err != nil {
		return nil, err
	}
	return &pb.MemberListRequest{Linearizable: !serializable}, nil
}

// MemberAdd holds the flags of member add.
type MemberAdd struct {
	// Wait blocks until the new member has caught up. Promote then promotes it.
	Wait, Promote bool

	peerURLs string
	learner  bool
}

// Register adds the flags to a set.
func (a *MemberAdd) Register(fs *pflag.FlagSet) {
	fs.StringVar(&a.peerURLs, "peer-urls", "", "the new member's peer `URLs`, separated by commas")
	fs.BoolVar(&a.learner, "learner", false, "add the member as a non-voting learner")
	fs.BoolVar(&a.Wait, "wait", false, "wait until the member has started and caught up")
	fs.BoolVar(&a.Promote, "promote", false,
		"add a learner, wait until it has caught up, and promote it")
}

// Request returns the add request. It omits the name in args[0], which the cluster learns when the
// member starts.
func (a *MemberAdd) Request(args []string) (*pb.MemberAddRequest, error) {
	switch {
	case len(args) == 0:
		return nil, badArgs("member name not provided")
	case len(args) > 1:
		return nil, badArgs("too many arguments%s", peerURLsHint(args))
	case a.peerURLs == "":
		return nil, errNoPeerURLs
	}
	return &pb.MemberAddRequest{PeerURLs: strings.Split(a.peerURLs, ","), IsLearner: a.learner || a.Promote}, nil
}

// peerURLsHint suggests --peer-urls for arguments that look like URLs.
func peerURLsHint(args []string) (hint string) {
	for _, arg := range args {
		if strings.HasPrefix(strings.ToLower(arg), "http") {
			hint += ", did you mean --peer-urls=" + arg
		}
	}
	return hint
}

// MemberUpdate holds the flags of member update.
type MemberUpdate struct{ peerURLs string }

// Register adds the flags to a set.
func (u *MemberUpdate) Register(fs *pflag.FlagSet) {
	fs.StringVar(&u.peerURLs, "peer-urls", "", "the member's new peer `URLs`, separated by commas")
}

// Request parses the member ID and peer URLs.
func (u *MemberUpdate) Request(args []string) (*pb.MemberUpdateRequest, error) {
	id, err := memberID(args)
	switch {
	case err != nil:
		return nil, err
	case u.peerURLs == "":
		return nil, errNoPeerURLs
	}
	return &pb.MemberUpdateRequest{ID: id, PeerURLs: strings.Split(u.peerURLs, ",")}, nil
}

// MemberRemove parses the arguments of member remove.
func MemberRemove(args []string) (*pb.MemberRemoveRequest, error) {
	id, err := memberID(args)
	if err != nil {
		return nil, err
	}
	return &pb.MemberRemoveRequest{ID: id}, nil
}

// MemberPromote parses the arguments of member promote.
func MemberPromote(args []string) (*pb.MemberPromoteRequest, error) {
	id, err := memberID(args)
	if err != nil {
		return nil, err
	}
	return &pb.MemberPromoteRequest{ID: id}, nil
}

var errNoPeerURLs = badArgs("member peer urls not provided")

// memberID parses a command's only argument as a hexadecimal member ID.
func memberID(args []string) (uint64, error) {
	if err := checkArgCount(args, 1, "member ID is not provided"); err != nil {
		return 0, err
	}
	id, err := strconv.ParseUint(args[0], 16, 64)
	if err != nil {
		return 0, badArgs("bad member ID arg (%w), expecting ID in Hex", err)
	}
	return id, nil
}
