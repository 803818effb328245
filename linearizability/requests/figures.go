package requests

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// noLeader is what a member says of itself while it knows of no leader.
const noLeader = "etcdserver: no leader"

// expectedStatus is what a member's answer about itself has to be, where the log decides that: the revision, the alarms, and that it stores no less than there is. The rest is
// taken as it was answered: whoever knows the members holds it to them.
func (w *witness) expectedStatus(reported proto.Message) proto.Message {
	want := proto.Clone(reported)
	switch r := want.(type) {
	case *pb.HashResponse:
		r.Header.Revision = w.state.Revision()
	case *pb.StatusResponse:
		r.Header.Revision = w.state.Revision()
		errors := r.GetErrors()
		r.Errors = nil
		if len(errors) > 0 && errors[0] == noLeader {
			r.Errors = errors[:1]
		}
		for _, a := range w.state.Alarms() {
			r.Errors = append(r.Errors, fmt.Sprintf("memberID:%d  alarm:%v", a.GetMemberID(), a.GetAlarm()))
		}
		r.DbSizeInUse = max(r.DbSizeInUse, w.state.Bytes())
		r.DbSize = max(r.DbSize, r.DbSizeInUse)
	case *pb.MemberListResponse:
		r.Header.Revision = 0 // etcd's has none
	}
	return want
}
