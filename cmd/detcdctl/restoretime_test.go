package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestParseMoment(t *testing.T) {
	now := time.Date(2030, 1, 2, 12, 0, 0, 7e8, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"10m":                       "10:50:00",
		"6h":                        "05:00:00",
		"2030-01-02T09:00:00.9Z":    "09:00:00",
		"1h30s":                     "09:59:30",
		"2030-01-02T09:00:00Z":      "09:00:00",
		"2030-01-02T09:00:00+02:00": "07:00:00",
		"2030-01-02 09:00:00":       "08:00:00",
	} {
		got, err := parseTargetTime(text, now)
		if want = "2030-01-02T" + want + "Z"; err != nil || got.UTC().Format(time.RFC3339Nano) != want {
			t.Errorf("%s is %v, %v; want %s", text, got, err, want)
		}
	}
}

func TestWritesBefore(t *testing.T) {
	const moment, none = 1000, 0
	for _, c := range []struct {
		seconds []int64 // of revisions 0, 1, and so on
		want    string
	}{
		{nil, "0 "},
		{[]int64{998, 999, 1000, 1001}, "2 "},
		{[]int64{1000, 1001}, "0 "},
		{[]int64{1, 999}, "2 "},
		{[]int64{999, 998, 1002, 1001}, "2 "}, // clocks differ, but not about the moment
		{[]int64{none, 999, 1000}, "2 "},
		{[]int64{1001, 999, 1002}, "revision 1 was written before that time, but the earlier revision 0"},
		{[]int64{1001, 990, 991, 992}, "revision 3 was written before that time, but the earlier revision 0"},
		{[]int64{999, none, 1000}, `revision 1 of "k" has no time`},
	} {
		var events []*mvccpb.Event
		for i := range c.seconds {
			events = append(events, &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte("k"), ModRevision: int64(i)}})
		}
		before, err := countWritesBefore(time.Unix(moment, 0), events, func(kv *mvccpb.KeyValue) (time.Time, error) {
			if second := c.seconds[kv.ModRevision]; second != none {
				return time.Unix(second, 0), nil
			}
			return time.Time{}, nil
		})
		if err == nil && fmt.Sprint(before, " ") != c.want || err != nil && (len(c.want) < 3 || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%v: %d, %v; want %s", c.seconds, before, err, c.want)
		}
	}
}

// nextSecond waits until a second begins, and returns the flag that names it.
func nextSecond() string {
	next := time.Now().Truncate(time.Second).Add(time.Second)
	time.Sleep(time.Until(next))
	return "--to-time=" + next.Format(time.RFC3339)
}

func TestRestore_ToATime(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	address := startRecordingServer(t)
	u := undoing{t, address, connectAs(t, address, "")}
	u.do(clientv3.OpPut("app/a", "1"), clientv3.OpPut("app/b", "1"), clientv3.OpPut("old", "1")) // revision 2
	u.do(clientv3.OpPut("other", "1"))
	u.do(clientv3.OpDelete("other"))
	u.do(clientv3.OpPut("other", "2")) // 5
	first := nextSecond()
	u.do(clientv3.OpDelete("app/a"))
	u.do(clientv3.OpPut("app/b", "2"), clientv3.OpPut("app/c", "2")) // 7
	second := nextSecond()
	u.do(clientv3.OpDelete("app/", clientv3.WithPrefix()))
	u.do(clientv3.OpDelete("old"))

	atFirst := map[string]string{"app/a": "1 0", "app/b": "1 0"}
	atSecond := map[string]string{"app/b": "2 0", "app/c": "2 0"}
	restore := func(to string, want map[string]string) {
		t.Helper()
		u.ctl("restore", "app/", "--prefix", to)
		u.expect("app/", want, to)
	}
	restore(second, atSecond)
	restore("--to-time=1h", map[string]string{})
	restore(first, atFirst)

	// The keys were last written before the compacted revision: other keys tell how old that is.
	for _, compacted := range []string{"3", "4", "5"} {
		u.ctl("compaction", "--physical", compacted)
		u.do(clientv3.OpDelete("app/", clientv3.WithPrefix()))
		restore(first, atFirst)
		u.refused("is too old. The oldest available revision is "+compacted, "restore", "old", "--to-time=1h")
	}
	// Nothing is left of app/a, which was there at the first time.
	u.ctl("compaction", "--physical", "7")
	u.refused("is too old", "restore", "app/a", first)
	restore(second, atSecond)
}

// The deletion of a namespace begins before that of its objects. A time before both is not too
// late.
func TestRestore_ANamespaceToATime(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	address := startRecordingServer(t)
	u := undoing{t, address, connectAs(t, address, "")}
	const shop, pod = kubeDefaultPrefix + "namespaces/shop", kubeDefaultPrefix + "pods/shop/a"
	for _, key := range []string{kubeDefaultPrefix + kubeSystemNamespace, shop, pod} {
		u.do(clientv3.OpPut(key, anObject))
	}
	to := nextSecond()
	u.do(clientv3.OpPut(shop, terminating))
	u.do(clientv3.OpDelete(pod))
	u.do(clientv3.OpDelete(shop))
	u.ctl("restore", shop, to)
	u.ctl("restore", "--match=/registry/*/shop/*", to)
	u.expect(pod, map[string]string{pod: anObject + " 0"}, "restored")
}
