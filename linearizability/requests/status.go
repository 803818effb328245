package requests

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/inspectpb"
)

// noLeader is the error in the Status of a member without a leader.
const noLeader = "etcdserver: no leader"

// expectedStatus returns a status response with the fields that the log determines: the revision,
// the alarms and a minimum database size. It keeps the other reported fields, for checks that know
// the members.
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
	case *inspectpb.BackupState:
		r.Revision = w.state.Revision()
	}
	return want
}
