package statemachine

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// coldValues is how many values TestUnread_ReadsEachValueOnce has in the files.
const coldValues = 5000

func TestUnread_ReadsEachValueOnce(t *testing.T) {
	g := newFiledMachine(t, 1)
	for i := range coldValues {
		g.put(fmt.Sprint("k", i), "value")
	}
	if result, _ := g.answer(g.found(compareAll(pb.Compare_EQUAL, "value"))); result.Err != nil {
		t.Fatal(result.Err)
	}
	result, reads := g.answer(&pb.InternalRaftRequest{
		DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), PrevKv: true}})
	_, err := result.Unread.Load(g.m.Published(), math.MaxInt)
	if n := len(result.Response.(*pb.DeleteRangeResponse).GetPrevKvs()); err != nil || reads > 0 || n != coldValues || g.files.reads != n {
		t.Errorf("%d values after %d reads, %d of them in the turn; error %v", n, g.files.reads, reads, err)
	}
}

// The steps of a request grow no faster than the values that it touches. The coverage counters count
// them: no statement of this package or its subpackages runs more than some times for
// each value.
func TestUnread_StepsGrowWithTheValues(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	const stepsMost = 500 * coldValues // to search a list for each takes thousands
	profile := filepath.Join(t.TempDir(), "steps")
	test := exec.Command("go", "test", "-vet=off", "-covermode=count",
		"-coverpkg=.,./store,./codec,./inspect,./logentry,./mvcc,./table",
		"-coverprofile="+profile, "-run=^TestUnread_ReadsEachValueOnce$")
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
