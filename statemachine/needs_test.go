package statemachine

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// coldValues is how many values TestNeeds_FindsEachValueOnce has in the files.
const coldValues = 5000

func rangeOfAll() *pb.RequestOp {
	all := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: all}}
}

// A value is read once, however many requests of an entry need it.
func TestNeeds_FindsEachValueOnce(t *testing.T) {
	g := newFiledMachine(t, 1)
	for i := range coldValues {
		g.put(fmt.Sprint("k", i), "value")
	}
	g.files.writeOut(g.m)
	index, _ := g.m.Applied()
	e := NewBatch(Origin{Proposer: 1, Incarnation: 1, Sequence: index + 1}, []*pb.InternalRaftRequest{
		{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{rangeOfAll()}}},
		{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), PrevKv: true}},
	})
	absent := g.m.Needs(e, true)
	if len(absent) != coldValues {
		t.Fatalf("%d values are needed, want %d", len(absent), coldValues)
	}
	for i := range absent {
		if err := absent[i].Read(); err != nil {
			t.Fatal(err)
		}
	}
	if g.m.Bring(absent); g.m.Needs(e, true) != nil {
		t.Fatal("values are needed that were brought")
	}
	results, _ := g.m.Apply(index+1, 1, e, true)
	g.m.LetGo()
	if n := len(results[1].Response.(*pb.DeleteRangeResponse).GetPrevKvs()); n != coldValues {
		t.Errorf("the answer has %d values, want %d", n, coldValues)
	}
}

// The steps of a turn grow no faster than the values that it touches. The coverage counters count
// them: no statement of this package runs more than some times for each value.
func TestNeeds_StepsGrowWithTheValues(t *testing.T) {
	const stepsMost = 500 * coldValues // to search a list for each takes thousands
	profile := filepath.Join(t.TempDir(), "steps")
	test := exec.Command("go", "test", "-vet=off", "-covermode=count", "-coverprofile="+profile,
		"-run=^TestNeeds_FindsEachValueOnce$")
	if out, err := test.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	counts, err := os.ReadFile(profile)
	if err != nil {
		t.Fatal(err)
	}
	most, where := 0, ""
	for _, line := range strings.Split(strings.TrimSpace(string(counts)), "\n")[1:] {
		fields := strings.Fields(line) // place, statements, count
		n, err := strconv.Atoi(fields[2])
		if err != nil {
			t.Fatal(err)
		}
		if n > most {
			most, where = n, fields[0]
		}
	}
	if most < coldValues || most > stepsMost {
		t.Errorf("%s runs most often: %d times for %d values", where, most, coldValues)
	}
}

// unreadFiles fail a test that reads them.
type unreadFiles struct{ t *testing.T }

func (f unreadFiles) ReadPiece(Piece, int, func() ([]byte, error)) ([]byte, error) {
	f.t.Error("the disk is read in a turn")
	return nil, errOtherValue
}

// Needs does not wait for the disk, also where two transactions of an entry compare the same value.
func TestNeeds_ReadsNoValue(t *testing.T) {
	g := newFiledMachine(t, 1)
	g.put("k", "value")
	g.files.writeOut(g.m)
	g.m.KeepOutside(Outside{From: 1, Files: unreadFiles{t}})
	txn := &pb.InternalRaftRequest{Txn: &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: []byte("k"), Target: pb.Compare_VALUE}},
		Success: []*pb.RequestOp{rangeOfAll()},
	}}
	e := &Envelope{Requests: []*pb.InternalRaftRequest{txn, txn}}
	if absent := g.m.Needs(e, true); len(absent) != 1 {
		t.Errorf("%d values are needed, want 1", len(absent))
	}
}
