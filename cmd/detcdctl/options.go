package main

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

// Packages request and show use the API's protobuf types. This file converts between those and
// clientv3's types.

func rangeOptions(end []byte, options ...clientv3.OpOption) []clientv3.OpOption {
	if len(end) > 0 {
		options = append(options, clientv3.WithRange(string(end)))
	}
	return options
}

func getOptions(r *pb.RangeRequest) []clientv3.OpOption {
	options := rangeOptions(r.GetRangeEnd(),
		clientv3.WithLimit(r.GetLimit()), clientv3.WithRev(r.GetRevision()),
		clientv3.WithSort(clientv3.SortTarget(r.GetSortTarget()), clientv3.SortOrder(r.GetSortOrder())),
		clientv3.WithMinCreateRev(r.GetMinCreateRevision()), clientv3.WithMaxCreateRev(r.GetMaxCreateRevision()),
		clientv3.WithMinModRev(r.GetMinModRevision()), clientv3.WithMaxModRev(r.GetMaxModRevision()))
	if r.GetSerializable() {
		options = append(options, clientv3.WithSerializable())
	}
	if r.GetKeysOnly() {
		options = append(options, clientv3.WithKeysOnly())
	}
	if r.GetCountOnly() {
		options = append(options, clientv3.WithCountOnly())
	}
	return options
}

func putOptions(r *pb.PutRequest) (options []clientv3.OpOption) {
	if r.GetLease() != 0 {
		options = append(options, clientv3.WithLease(clientv3.LeaseID(r.GetLease())))
	}
	if r.GetPrevKv() {
		options = append(options, clientv3.WithPrevKV())
	}
	if r.GetIgnoreValue() {
		options = append(options, clientv3.WithIgnoreValue())
	}
	if r.GetIgnoreLease() {
		options = append(options, clientv3.WithIgnoreLease())
	}
	return options
}

func delOptions(r *pb.DeleteRangeRequest) []clientv3.OpOption {
	options := rangeOptions(r.GetRangeEnd())
	if r.GetPrevKv() {
		options = append(options, clientv3.WithPrevKV())
	}
	return options
}

func watchOptions(r *pb.WatchCreateRequest) []clientv3.OpOption {
	options := rangeOptions(r.GetRangeEnd(), clientv3.WithRev(r.GetStartRevision()))
	if r.GetPrevKv() {
		options = append(options, clientv3.WithPrevKV())
	}
	if r.GetProgressNotify() {
		options = append(options, clientv3.WithProgressNotify())
	}
	return options
}

// toOp converts one request of a transaction.
func toOp(op *pb.RequestOp) clientv3.Op {
	if r := op.GetRequestPut(); r != nil {
		return clientv3.OpPut(string(r.GetKey()), string(r.GetValue()), putOptions(r)...)
	}
	if r := op.GetRequestDeleteRange(); r != nil {
		return clientv3.OpDelete(string(r.GetKey()), delOptions(r)...)
	}
	r := op.GetRequestRange()
	return clientv3.OpGet(string(r.GetKey()), getOptions(r)...)
}

func showGet(r *clientv3.GetResponse) show.Printable { return show.Get((*pb.RangeResponse)(r)) }

func showKeepAlive(r *clientv3.LeaseKeepAliveResponse) show.Printable {
	return show.LeaseKeepAlive(&pb.LeaseKeepAliveResponse{Header: r.ResponseHeader, ID: int64(r.ID), TTL: r.TTL})
}

func showWatch(r *clientv3.WatchResponse) show.Printable {
	return show.Watch(&pb.WatchResponse{
		Header: r.Header, Events: r.Events, CompactRevision: r.CompactRevision,
		Canceled: r.Canceled, Created: r.Created, CancelReason: r.CancelReason,
	})
}
