package apiserver

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/node/inspectpb"
)

// serviceDescs describes the services of the API.
var serviceDescs = []*grpc.ServiceDesc{
	&pb.KV_ServiceDesc, &pb.Watch_ServiceDesc, &pb.Lease_ServiceDesc, &pb.Maintenance_ServiceDesc,
	&pb.Cluster_ServiceDesc, &pb.Auth_ServiceDesc, &v3lockpb.Lock_ServiceDesc,
	&v3electionpb.Election_ServiceDesc, &inspectpb.Inspect_ServiceDesc, &inspectpb.Shadow_ServiceDesc,
	&inspectpb.Backup_ServiceDesc,
}

// countResponse updates etcd's metrics for a response.
func (t *trafficMetrics) countResponse(resp any) {
	switch r := resp.(type) {
	case *pb.PutResponse:
		t.operations.puts.Add(1)
	case *pb.DeleteRangeResponse:
		t.operations.deletes.Add(1)
	case *pb.TxnResponse:
		t.operations.countTxn(r)
	case *pb.LeaseGrantResponse:
		t.leaseTTL.Observe(float64(r.GetTTL()))
	case *pb.MemberPromoteResponse:
		t.promotions.Add(1)
	}
}

// countDecided updates etcd's metrics for a call that the admitter has admitted.
func (t *trafficMetrics) countDecided(path string, start time.Time, waits *waitLog, err error) {
	switch path {
	case pb.KV_Range_FullMethodName:
		if work, ok := waits.lastWork(); ok && err == nil {
			t.rangeSucceeded.Observe(work.Seconds())
		} else if ok {
			t.rangeFailed.Observe(work.Seconds())
		}
		fallthrough
	case pb.KV_RangeStream_FullMethodName:
		if err == nil {
			t.operations.ranges.Add(1)
		}
	case pb.Maintenance_Hash_FullMethodName:
		t.hash.Observe(time.Since(start).Seconds())
	case pb.Maintenance_HashKV_FullMethodName:
		t.hashKV.Observe(time.Since(start).Seconds())
	}
}
