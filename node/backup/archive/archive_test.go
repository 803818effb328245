package archive_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// object reads "b5", "e5" or "l3-5". Entry n has revision n, and is of second n. A suffix
// such as ":1>2" gives Prev and ID.
func object(short string) archive.Object {
	kinds := map[byte]archive.Kind{'b': archive.FullBackup, 'l': archive.Log, 'e': archive.Etcd}
	o := archive.Object{History: "h", Kind: kinds[short[0]]}
	if n, _ := fmt.Sscanf(short[1:], "%d-%d", &o.First, &o.Index); n == 1 {
		o.First, o.Index = 0, o.First
	}
	if _, link, ok := strings.Cut(short, ":"); ok {
		_, _ = fmt.Sscanf(link, "%d>%d", &o.Prev, &o.ID)
	}
	o.Revision, o.UnixMs = int64(o.Index), int64(o.Index)*1000
	return o
}

func bucketOf(objects string) *world.Bucket {
	b := world.New(1, nil).NewBucket()
	for short := range strings.FieldsSeq(objects) {
		b.Set(object(short).Name(), []byte("x"))
	}
	return b
}

func names(b port.Bucket) (all []string) {
	_ = b.List("", "", func(name string, _ int64) bool { all = append(all, name); return true })
	return all
}

func TestNames_Stay(t *testing.T) {
	for short, want := range map[string]string{
		"b5":   "h/base/00000000000000000005-r5-19700101T000005.000Z",
		"l3-5": "h/log/00000000000000000005-r5-19700101T000005.000Z-f3",
		"e5":   "h/etcd/00000000000000000005-r5-19700101T000005.000Z.db",
	} {
		if read, ours := archive.Parse(want); object(short).Name() != want || !ours ||
			read != object(short) {
			t.Errorf("%s is called %s, and %s is read as %v", short, object(short).Name(), want, read)
		}
		for _, other := range []string{want + "~", "a/" + want, want[1:], want[:len(want)-2],
			strings.Replace(want, "/0", "/", 1)} {
			if _, ours := archive.Parse(other); ours {
				t.Errorf("%s is taken for a backup", other)
			}
		}
	}
}

func TestNames_Format2(t *testing.T) {
	for host, want := range map[string]string{"": "", "Etcd-p1.db": "etcd-p1_db", "a/b:c": "a_b_c"} {
		o := object("l3-5:10>11")
		o.Writer = archive.WriterName(host)
		want = "h/log/00000000000000000005-r5-19700101T000005.000Z-f3-pa-ib-w" + want
		if read, ok := archive.Parse(want); o.Name() != want || !ok || read != o {
			t.Errorf("got %s, and %s is read as %#v", o.Name(), want, read)
		}
	}
}

func TestCatalog_TrunkFollowsLinks(t *testing.T) {
	for trunk, others := range map[string]string{
		"b5:0>1 l6-9:1>3":                "l6-7:1>2 b7:0>2", // an upload without a note
		"b5:0>1 l6-7:1>3 l8-9:3>4":       "l6-7:1>2",
		"b5:0>1 l8-9:3>4":                "l6-7:1>2", // a clone's object fills no gap
		"b5 l6-6 l6-7 l8-10:0>1 b10:0>1": "l8-9",     // a format upgrade
	} {
		got, _ := archive.ListFrom(bucketOf(trunk+" "+others), "h", 9)
		want, _ := archive.ListFrom(bucketOf(trunk), "h", 0)
		got = got.Trunk()
		if !slices.Equal(got.FullBackups, want.FullBackups) || !slices.Equal(got.Logs, want.Logs) {
			t.Errorf("got %v, want %s", got, trunk)
		}
	}
}

func TestPrune_KeepsAFullBackupThatTheLogContinues(t *testing.T) {
	for kept, expired := range map[string]string{
		"b5:0>1 l6-7:1>2 b7:0>2 l8-8:2>3 l6-99:1>4": "",
		"b5:0>1 l6-7:1>2 b7:0>3 l8-99:2>4":          "", // b7 is on another path to entry 7
		"l3-4:9>1 l5-7:1>2 b7:0>2 l5-99:1>4":        "", // the log continues a predecessor
		"b7:0>2 b7:0>3 l8-99:2>4":                   "b5:0>1 l6-7:1>2",
		"b7:0>3 l8-99:3>4":                          "b5:0>1 l6-7:1>2 b7:0>2",
		"b7 l8-99:0>1":                              "b5 l6-7", // a format upgrade
	} {
		b := bucketOf(kept + " " + expired)
		_, err := keepAMinute.Prune(b, "h", time.Unix(99, 0), 99)
		if err != nil || !slices.Equal(names(b), names(bucketOf(kept))) {
			t.Errorf("got %v and error %v, want %s", names(b), err, kept)
		}
	}
}

// After a gap, no upload is recorded until the full backup is complete, which can take hours.
func TestPrune_LooksPastALongSideBranch(t *testing.T) {
	b := bucketOf("b5:0>1 l6-9000:1>2 b7:0>7")
	for i := 8; i < 5000; i++ {
		b.Set(object(fmt.Sprintf("l%d-%d:%d>%d", i, i, i-1, i)).Name(), []byte("x"))
	}
	if n, err := keepAMinute.Prune(b, "h", time.Unix(9000, 0), 99); n > 0 || err != nil {
		t.Errorf("removed %d objects, with error %v", n, err)
	}
}

func TestCatalog_OffersNoTimeOfADeposedLeader(t *testing.T) {
	// Entry 8 was there at second 8. An hour's difference is that of a clock, and is not hidden.
	for dated, want := range map[int64]int64{12_000: 8000, 3600_000: 3600_000} {
		b, late := bucketOf("b8 l9-10"), object("b5")
		late.UnixMs = dated
		b.Set(late.Name(), []byte("x"))
		all, err := archive.List(b)
		if err != nil {
			t.Fatal(err)
		}
		if s := all[0].Intervals()[0]; s.From.UnixMs != want || s.To.UnixMs != want {
			t.Errorf("of a base dated %d it offers %v to %v", dated, s.From, s.To)
		}
	}
}

func TestCatalog_Spans(t *testing.T) {
	for objects, want := range map[string]string{
		"l1-5":                      "",
		"b5 e9":                     "5-5",
		"b5 l6-7 l8-9 b9 l10-12":    "5-12",
		"b5 l3-7 l6-6 l6-9 l8-10":   "5-10", // of several leaders
		"b5 l8-9 l6-12":             "5-12",
		"b5 l6-7 l9-10":             "5-7",
		"b5 l6-7 l9-10 b10 l11-12":  "5-7 10-12",
		"b5 l6-7 b8 l9-10 b20 l1-4": "5-7 8-10 20-20",
	} {
		all, err := archive.List(bucketOf(objects))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		var tip archive.Point
		for _, s := range all[0].Intervals() {
			got, tip = append(got, fmt.Sprintf("%d-%d", s.From.Index, s.To.Index)), s.To
		}
		survey, err := archive.Summarize(bucketOf(objects), "h")
		if strings.Join(got, " ") != want || err != nil || survey.Tip != tip {
			t.Errorf("%s: the spans are %v, not %s; a leader finds %v, %v", objects, got, want,
				survey.Tip, err)
		}
	}
}

func TestPrune(t *testing.T) {
	const all = "b2 e2 l3-4 b4 e4 l5-6 l5-8 b7 l9-9 b9 e9"
	for _, c := range []struct {
		from int64
		most int
		left string
	}{
		{4, 99, all},
		{5, 99, "b4 e4 l5-6 l5-8 b7 l9-9 b9 e9"},
		{8, 99, "e4 l5-8 b7 l9-9 b9 e9"},
		{99, 99, "b9 e9"},
		{99, 2, "e2 l3-4 e4 l5-6 l5-8 b7 l9-9 b9 e9"},
	} {
		b, want := bucketOf(all), bucketOf(c.left)
		for _, other := range []string{"g" + object("b1").Name()[1:], "h/base/notes.txt"} {
			b.Set(other, []byte("x"))
			want.Set(other, []byte("x"))
		}
		now := time.Unix(c.from+60, 0)
		if _, err := keepAMinute.Prune(b, "h", now, c.most); err != nil ||
			!slices.Equal(names(b), names(want)) {
			t.Errorf("from %d on, %d at most: %v is left, %v", c.from, c.most, names(b), err)
		}
	}
}

func TestRetention_Guards(t *testing.T) {
	const all = "b10 e10 l11-20 b20 e20 l21-30 b30 e30 l31-40 b40 e40 l41-50 b50 e50"
	sized := func(bytes int64) archive.Retention {
		r := archive.Retention{Uploaded: object("b50"), MinBackups: 2}
		r.Uploaded.Stored = bytes
		return r
	}
	steps := archive.Retention{Period: 25 * time.Second, MaxStep: 10 * time.Second}
	for name, c := range map[string]struct {
		archive.Retention
		now    int64
		oldest string
	}{
		"a correct clock":       {steps, 51, "b20"},
		"a jump costs one step": {steps, 1e9, "b30"},
		"rare writes":           {archive.Retention{Period: 10 * time.Second, MaxStep: time.Second}, 50, "b30"},
		"the recorded size":     {sized(1), 99, "b40"},
		"another size":          {sized(2), 99, "b10"},
		"a minimum":             {archive.Retention{MinBackups: 3}, 99, "b30"},
		"below the minimum":     {archive.Retention{MinBackups: 9}, 99, "b10"},
	} {
		b := bucketOf(all)
		want := bucketOf(all[strings.Index(all, c.oldest):])
		retried := object("b50")
		retried.UnixMs++
		b.Set(retried.Name(), []byte("x"))
		want.Set(retried.Name(), []byte("x"))
		_, err := c.Prune(b, "h", time.Unix(c.now, 0), 99)
		if err != nil || !slices.Equal(names(b), names(want)) {
			t.Errorf("%s: got %v, error %v; want all from %s on", name, names(b), err, c.oldest)
		}
	}
}

func TestLog_NoDamagedEntryIsTold(t *testing.T) {
	o, file := object("l3-5"), &bytes.Buffer{}
	w := archive.NewLogWriter(file, o)
	for i := o.First; i <= o.Index; i++ {
		if err := w.End(0); !errors.Is(err, archive.ErrOutOfOrder) {
			t.Fatalf("it ends before entry %d: %v", i, err)
		}
		if err := w.Add(&raftpb.Entry{Index: &i, Term: &i, Data: fmt.Append(nil, i)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.End(42); err != nil {
		t.Fatal(err)
	}
	told := 0
	read := func(content []byte, as archive.Object) (uint64, error) {
		return archive.ReadLog(bytes.NewReader(content), as, func(e *raftpb.Entry) error {
			if told++; string(e.GetData()) != fmt.Sprint(e.GetIndex()) || e.GetTerm() != e.GetIndex() {
				t.Errorf("%v is told", e)
			}
			return nil
		})
	}
	if hash, err := read(file.Bytes(), o); hash != 42 || err != nil || told != 3 {
		t.Fatalf("%d entries, hash %d, %v", told, hash, err)
	}
	if _, err := read(file.Bytes(), object("l4-6")); !errors.Is(err, port.ErrObjectCorrupt) {
		t.Errorf("under another name: %v", err)
	}
	for at := range file.Len() {
		flipped := bytes.Clone(file.Bytes())
		flipped[at] ^= 0x10
		longer := append(bytes.Clone(file.Bytes()), byte(at))
		for _, content := range [][]byte{flipped, file.Bytes()[:at], longer} {
			if _, err := read(content, o); !errors.Is(err, port.ErrObjectCorrupt) {
				t.Errorf("damaged at %d: %v", at, err)
			}
		}
	}
}

// A leader whose clock is behind has uploaded the last base.
func TestPrune_KeepsAYoungLogBeforeABaseThatSeemsOld(t *testing.T) {
	b, wrong := bucketOf("b1 l2-2 b2 l3-4 l5-8"), object("b8")
	wrong.UnixMs = 0
	b.Set(wrong.Name(), []byte("x"))
	want := bucketOf("b2 l3-4 l5-8")
	want.Set(wrong.Name(), []byte("x"))
	if _, err := keepAMinute.Prune(b, "h", time.Unix(65, 0), 99); err != nil ||
		!slices.Equal(names(b), names(want)) {
		t.Errorf("%v is left, %v", names(b), err)
	}
}

func TestPrune_ByAClockThatIsFarBehindRemovesNothing(t *testing.T) {
	b := bucketOf("b100 e100 l101-102 b102 e102")
	if removed, err := keepAMinute.Prune(b, "h", time.Unix(0, 0), 99); removed > 0 ||
		err != nil {
		t.Errorf("%v is left, %v", names(b), err)
	}
}

func TestCatalog_ASpanBeginsWithTheFirstTryOfItsBase(t *testing.T) {
	first, again := object("b5"), object("b5")
	again.UnixMs++
	var c archive.Catalog
	c.Add(again)
	c.Add(first)
	if from := c.Intervals()[0].From; from != first.Point {
		t.Errorf("it begins at %d ms", from.UnixMs)
	}
}

var keepAMinute = archive.Retention{Period: time.Minute}
