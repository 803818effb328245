package main

import (
	"io"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

func TestWatch_PrintsOnlyRequestedProgress(t *testing.T) {
	for requested, want := range map[bool]string{false: "", true: "progress notify: 2\n"} {
		var out strings.Builder
		printer, _ := show.New(&out, show.Options{Format: "simple"})
		responses := make(chan clientv3.WatchResponse, 1)
		responses <- clientv3.WatchResponse{Header: &pb.ResponseHeader{Revision: 2}}
		close(responses)
		wantsProgress := func() bool { return requested }
		err := (&app{printer: printer}).printWatchEvents(responses, nil, wantsProgress)
		if err != nil || out.String() != want {
			t.Errorf("requested %t: got %q and error %v", requested, out.String(), err)
		}
	}
}

func TestWatch_CommandGetsTheEventsRevision(t *testing.T) {
	responses := make(chan clientv3.WatchResponse, 1)
	responses <- clientv3.WatchResponse{
		Header: &pb.ResponseHeader{Revision: 9},
		Events: []*clientv3.Event{event(2, "k", "a"), event(3, "k", "")},
	}
	close(responses)
	a, stdout, _ := inProcess("detcdctl")
	a.printer, _ = show.New(io.Discard, show.Options{Format: "simple"})
	err := a.printWatchEvents(responses, []string{"sh", "-c", "echo $ETCD_WATCH_REVISION"}, nil)
	if stdout.String() != "2\n3\n" {
		t.Errorf("the command gets %q, %v", stdout, err)
	}
}
