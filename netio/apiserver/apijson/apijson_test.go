package apijson

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

func TestUnmarshal_NamesWhatItRefuses(t *testing.T) {
	for _, c := range []struct {
		into       proto.Message
		text, want string
	}{
		{&pb.RangeRequest{}, `{"range-end":"bA=="}`, `"range-end"`},
		{&pb.RangeRequest{}, `{"sort_order":"descend"}`, `"descend"`},
		{&pb.PutRequest{}, `{"lease_id":7}`, `"lease_id"`},
		{&pb.PutRequest{}, `{"prevKV":true}`, `"prevKV"`},
		{&pb.LeaseGrantRequest{}, `{"ttl":600}`, `"ttl"`},
		{&pb.LeaseGrantRequest{}, `{"ttl":600,"php-etcd-client":1}`, `"ttl"`},
		{&pb.LeaseGrantRequest{}, `{"retry_auth":0,"ttl":600}`, `"ttl"`},
		{&pb.LeaseGrantRequest{}, `{"retry_auth":0,"TTL":1,"TTL":2}`, `duplicate field "TTL"`},
		{&pb.LeaseGrantRequest{}, `{"retry_auth":0,"TTL":1`, "proto:"},
		{&pb.TxnRequest{}, `{"compares":[]}`, `"compares"`},
		{&pb.TxnRequest{}, `{"compare":[{"result":"NOTEQUAL"}]}`, `"NOTEQUAL"`},
		{&pb.TxnRequest{}, `{"compare":[{"target":"mod"}]}`, `"mod"`},
		{&pb.TxnRequest{}, `{"success":[{"request_txn":{"compare":[{"result":9},{}]}}]}`, "result: 9"},
		{&pb.WatchRequest{}, `{"create_request":{"filters":[2,0]}}`, "filters: 2"},
		{&pb.AuthRoleGrantPermissionRequest{}, `{"perm":{"permType":"write"}}`, `"write"`},
		{&pb.AuthUserAddRequest{}, `{"passwd":"p"}`, `"passwd"`},
		{&pb.AuthUserAddRequest{}, `{"no_password":true}`, `"no_password"`},
		{&pb.MemberAddRequest{}, `{"is_learner":true}`, `"is_learner"`},
	} {
		if err := Unmarshal([]byte(c.text), c.into); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got error %v, want one with %s", c.text, err, c.want)
		}
	}
}

func TestUnmarshal_AcceptsWhatClientsSend(t *testing.T) {
	for text, want := range map[string]proto.Message{
		`{"rangeEnd":"bA==","sort_order":2,"sort_target":"MOD","limit":null}`: &pb.RangeRequest{
			RangeEnd: []byte("l"), SortOrder: pb.RangeRequest_DESCEND, SortTarget: pb.RangeRequest_MOD},
		`{"php-etcd-client":1}`:         &pb.AuthUserListRequest{},
		`{"TTL":5,"php-etcd-client":1}`: &pb.LeaseGrantRequest{TTL: 5},
		// Perl's Net::Etcd has its field in each message, in any position.
		`{"retry_auth":0}`: &pb.StatusRequest{},
		`{"retry_auth":0,"ID":7587821338341002662,"TTL":2e1}`: &pb.LeaseGrantRequest{
			ID: 7587821338341002662, TTL: 20},
		`{"name":"retry_auth","retry_auth":0,"password":"p"}`: &pb.AuthenticateRequest{
			Name: "retry_auth", Password: "p"},
		`{"compare":[{"key":"aw==","retry_auth":0}],"retry_auth":0}`: &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: []byte("k")}}},
	} {
		got := want.ProtoReflect().New().Interface()
		if err := Unmarshal([]byte(text), got); err != nil || !proto.Equal(got, want) {
			t.Errorf("%s: got %v and error %v", text, got, err)
		}
	}
}
