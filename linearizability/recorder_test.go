package linearizability

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/search"
	"github.com/detcd/detcd/linearizability/search/searchtest"
)

func TestRecorder_Verdicts(t *testing.T) {
	r, state := NewRecorder(), searchtest.NewState()
	send := func(client string, request proto.Message, err error) proto.Message {
		response, _ := r.Call(client, request, func() (proto.Message, error) {
			response, _ := searchtest.Apply(state, request)
			return response, err
		})
		return response
	}
	expect := func(want string) Result {
		t.Helper()
		got := r.Recording().Check(t.Context())
		if !strings.HasPrefix(got.String(), want) {
			t.Fatalf("got %v, want %s", got, want)
		}
		return got
	}
	expect("undecided")

	put := &pb.PutRequest{Key: []byte("k"), Value: []byte("1")}
	get := &pb.RangeRequest{Key: []byte("k")}
	send("a", put, errors.New("timeout"))
	put.Value = []byte("reused by the caller")
	send("b", get, nil).(*pb.RangeResponse).Count++
	expect("pass: 1 reads, 0 writes")
	var file bytes.Buffer
	if err := r.Recording().Partial("it was cut short").Save(&file); err != nil {
		t.Fatal(err)
	}
	loaded, err := Load(&file)
	if err != nil {
		t.Fatal(err)
	}
	got := loaded.Check(t.Context())
	if got.Verdict != Undecided || !strings.Contains(got.Reason, "it was cut short") {
		t.Errorf("a saved partial recording: %v", got)
	}
	for range 9 {
		send("a", get, errors.New("no leader"))
	}
	expect("undecided: 1 reads, 0 writes, 0 events, 10 unknown outcomes\nonly 1 of 11 calls")

	state = searchtest.NewState()
	send("b", get, nil)
	if err := expect("violation").Visualize(io.Discard); err != nil {
		t.Error(err)
	}
	if got := r.Recording().Partial("it was cut short").Check(t.Context()); got.Verdict != Violated {
		t.Errorf("a partial recording hides its violation: %v", got)
	}
}

func TestRecorder_MatchesWatchersToTheirRequests(t *testing.T) {
	s := &watchStream{recorder: NewRecorder(), active: map[int64]int{},
		requested: []*pb.WatchCreateRequest{{Key: []byte("denied")}, {Key: []byte("k")}}}
	for _, response := range []*pb.WatchResponse{{WatchId: -1, Created: true, Canceled: true},
		{WatchId: 4, Created: true}, {WatchId: -1}, {WatchId: 4}} {
		s.record(search.Delivery{Response: response})
	}
	got := s.recorder.history.Watches
	if len(got) != 1 || string(got[0].Request.Key) != "k" || len(got[0].Deliveries) != 2 {
		t.Errorf("recorded %v", got)
	}
}

func TestLoad_ReadsAWholeHistoryOrFails(t *testing.T) {
	recording := &Recording{history: searchtest.Generate(1, searchtest.Config{Operations: 200,
		Clients: 3, Keys: 3, Unknown: 0.05, Watch: true, Exotic: true}).History}
	var file bytes.Buffer
	if err := recording.Save(&file); err != nil {
		t.Fatal(err)
	}
	saved := file.String()
	for _, text := range []string{saved, "\ufeff" + strings.ReplaceAll(saved, "\n", "\r\n")} {
		loaded, err := Load(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		file.Reset()
		if err := loaded.Save(&file); err != nil || file.String() != saved {
			t.Errorf("the loaded history differs: %v", err)
		}
		if got := loaded.Check(t.Context()); got.Verdict != Passed || got.Events == 0 {
			t.Error(got)
		}
	}
	lines := strings.SplitAfter(saved, "\n")
	for text, want := range map[string]string{
		"":                           "not a saved history",
		`{"format": "other"}`:        `format "other"`,
		saved[:len(saved)-9]:         "truncated",
		strings.Join(lines[:50], ""): "truncated",
		saved + lines[1]:             "edited",
		lines[0] + `{"method": "X"}`: `line 2 of the history: unexpected method "X"`,
		lines[0] + `{"metod": "X"}`:  "unknown field",
	} {
		if _, err := Load(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestCheck_AbbreviatesALongPrefix(t *testing.T) {
	prefix, r := strings.Repeat("/long", 10), NewRecorder()
	for _, key := range []string{prefix + "/a", prefix + "/b"} {
		_, _ = r.Call("c", &pb.PutRequest{Key: []byte(key)}, func() (proto.Message, error) {
			return &pb.PutResponse{Header: &pb.ResponseHeader{Revision: 2}}, nil
		})
	}
	got := r.Recording().Check(t.Context()).Reason
	if !strings.Contains(got, "put P/a=") || !strings.HasSuffix(got, "revision 2\nP is "+prefix) {
		t.Error(got)
	}
}
