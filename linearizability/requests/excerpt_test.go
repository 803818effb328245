package requests_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	. "github.com/detcd/detcd/linearizability/requests"
)

// A history of hundreds of operations is wrong in one answer. The violation names that one, and the picture has a few dozen operations with
// labels that can be read.
func TestPorcupinesPictureIsOfTheOperationsAroundTheError(t *testing.T) {
	var requests []proto.Message
	for i := range 400 {
		value := strings.Repeat("v", 100) + string(rune('a'+i%26))
		requests = append(requests, &pb.PutRequest{Key: []byte("k"), Value: []byte(value), PrevKv: true})
	}
	_, h := replay(t, requests...)
	const wrong = 250
	h[wrong].Response.(*pb.PutResponse).PrevKv.Value = []byte("never written")
	report, v := CheckPorcupine(h, onePart, time.Minute)
	if v == nil || report.Visualize == nil {
		t.Fatal("the wrong answer goes unnoticed")
	}
	if !strings.Contains(v.Message, "op 250: client 1") {
		t.Errorf("the story does not name the operation:\n%s", v.Message)
	}
	if len(v.Ops) > 50 || !slices.Contains(v.Ops, wrong) || !slices.Contains(v.Ops, wrong-10) {
		t.Errorf("it is about these operations: %v", v.Ops)
	}
	var page bytes.Buffer
	if err := report.Visualize(&page); err != nil {
		t.Fatal(err)
	}
	if text := page.String(); !strings.Contains(text, "put k=vvv") || strings.Contains(text, strings.Repeat("v", 50)) || !strings.Contains(text, "op 250, called at") {
		t.Error("the labels are not short, or say nothing")
	}
}
