package e2e

import (
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// withoutEffect are the fields that change no response of stock etcd. They must still be sent.
var withoutEffect = map[protoreflect.FullName]string{
	"etcdserverpb.CompactionRequest.physical":        "it only delays the response",
	"etcdserverpb.AuthUserAddRequest.hashedPassword": "see TestAuth_PasswordByHashOrEmpty",
	"v3electionpb.LeaderKey.name":                    "the key identifies the election",
}

// TestFields_NoneIsIgnored sends the scenarios of testdata/fields.txt to stock etcd and to detcd,
// and compares the responses. Sending a field does not prove that it is honoured. So a field counts
// as covered only if some response changes when the scenario is replayed without that field.
func TestFields_NoneIsIgnored(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	scenarios := readFieldScenarios(t)
	for _, s := range scenarios {
		t.Run(s.name, s.compare)
	}
	if t.Failed() {
		return
	}
	for _, field := range requestFields() {
		t.Run(string(field), func(t *testing.T) {
			sent := false
			for _, s := range scenarios {
				if !s.sent[field] {
					continue
				}
				sent = true
				if withoutEffect[field] != "" || s.dependsOn(t, field) {
					return
				}
			}
			t.Errorf("no response depends on this field (sent: %v): extend testdata/fields.txt", sent)
		})
	}
}

// compare runs the scenario on both servers, and records etcd's responses and the fields sent.
func (s *fieldScenario) compare(t *testing.T) {
	stock := newFieldSession(t, stockServer(t))
	ours := newFieldSession(t, serverBinary)
	for _, line := range s.lines {
		want := stock.do(line)
		if strings.Contains(want, noResponse) {
			t.Fatalf("%s\netcd: %s", line, want)
		}
		if got := ours.do(line); got != want {
			t.Errorf("%s\ndetcd: %s\netcd:  %s", line, got, want)
		}
		s.want = append(s.want, want)
	}
	s.sent = ours.sent
}

// dependsOn says whether detcd responds differently to the scenario without a field.
func (s *fieldScenario) dependsOn(t *testing.T, field protoreflect.FullName) bool {
	session := newFieldSession(t, serverBinary)
	session.omit = field
	session.timeout = time.Second // a missing response is a difference, too
	for i, line := range s.lines {
		if session.do(line) != s.want[i] {
			return true
		}
	}
	return false
}

// newFieldSession starts an empty single-member cluster of the given program.
func newFieldSession(t *testing.T, program string) *fieldSession {
	m := newCluster(t, 1, "--bcrypt-cost=4", "--unsafe-no-fsync", "--heartbeat-interval=10",
		"--watch-progress-notify-interval=200ms").members[0]
	m.command = func(_ string, args ...string) *exec.Cmd { return exec.Command(program, args...) }
	m.start()
	return connectFieldSession(t, m)
}

// etcdMethods returns the methods of all of etcd's services by their short names.
func etcdMethods() map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	for _, file := range []protoreflect.FileDescriptor{
		pb.File_rpc_proto, v3lockpb.File_v3lock_proto, v3electionpb.File_v3election_proto,
	} {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				all[string(methods.Get(j).Name())] = methods.Get(j)
			}
		}
	}
	return all
}

// requestFields returns the fields of all requests, including those of nested messages.
func requestFields() []protoreflect.FullName {
	found := map[protoreflect.FullName]bool{}
	var walk func(protoreflect.MessageDescriptor)
	walk = func(m protoreflect.MessageDescriptor) {
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			if found[f.FullName()] {
				continue
			}
			found[f.FullName()] = true
			if f.Message() != nil {
				walk(f.Message())
			}
		}
	}
	for _, method := range etcdMethods() {
		walk(method.Input())
	}
	return slices.Sorted(maps.Keys(found))
}
