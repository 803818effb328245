package recorder

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestProblems_NameTheCauseOfNoSpace(t *testing.T) {
	for _, c := range []struct {
		owner uint64
		data  float32
		low   bool
		want  string
	}{
		{owner: 1, data: 1_990_000, want: "the data has reached the quota of 2.0 MB, so"},
		{owner: 2, data: 1_990_000, want: "the data has reached the quota of 2.0 MB, so"},
		{owner: 1, low: true, want: "this member is low on memory or disk space"},
		{owner: 1, want: "this member has raised it"},
		{owner: 2, want: "member m2 has raised it"},
		{owner: 0, want: "an operator has raised it"},
	} {
		d := well(time.Now())
		d.alarms = []*pb.AlarmMember{{MemberID: c.owner, Alarm: pb.AlarmType_NOSPACE}}
		d.points[0].values[quotaBytes] = 2_000_000
		d.points[0].values[dataBytes] = c.data
		d.status.NeedsSpaceAlarm = c.low
		found := d.problems()
		if len(found) != 1 || !strings.HasPrefix(found[0].GetText(), "NOSPACE alarm: "+c.want) {
			t.Errorf("want %q, found %v", c.want, found)
		}
	}
}
