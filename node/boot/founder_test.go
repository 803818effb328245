package boot

import (
	"strings"
	"testing"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/recovery"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
)

// While a member is down, the others may reboot, and so go on in a successor of the series that it
// knows. Here the survivor has series a, and ends at entry 20. Entry n has revision n.
func TestCheckBucketNotAhead_FollowsSuccessors(t *testing.T) {
	// series has the entries after from, up to end.
	type series struct {
		name, follows string
		from, end     uint64
	}
	for _, c := range []struct {
		name    string
		bucket  []series
		advised string // empty if the survivor is accepted
	}{
		{"own series is behind", []series{{"a", "", 1, 20}}, ""},
		{"own series is ahead", []series{{"a", "", 1, 25}}, "a"},
		{"successor is ahead", []series{{"a", "", 1, 20}, {"b", "a", 20, 30}}, "b"},
		{"both are ahead", []series{{"a", "", 1, 25}, {"b", "a", 25, 30}}, "b"},
		{"two reboots", []series{{"a", "", 1, 20}, {"b", "a", 20, 30}, {"c", "b", 30, 40}}, "c"},
		{"clone of the survivor's past", []series{{"a", "", 1, 20}, {"b", "a", 10, 90}}, ""},
		{"clone of the successor",
			[]series{{"a", "", 1, 20}, {"b", "a", 20, 30}, {"c", "b", 25, 90}}, "b"},
		{"unrelated cluster", []series{{"a", "", 1, 20}, {"b", "", 1, 90}}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := world.New(1, nil).NewBucket()
			at := func(index uint64) archive.Point {
				return archive.Point{Index: index, Revision: int64(index)}
			}
			for _, s := range c.bucket {
				first := archive.Object{History: s.name, Kind: archive.FullBackup,
					Point: at(s.from)}.Name()
				if s.follows != "" {
					first = archive.Marker{History: s.name, Follows: s.follows, Index: s.from,
						Inherited: s.from}.Name()
				}
				log := archive.Object{History: s.name, Kind: archive.Log, First: s.from + 1,
					Point: at(s.end)}
				b.Set(first, []byte("x"))
				b.Set(log.Name(), []byte("x"))
			}
			r := &recoverer{Start: &Start{Logger: &twoPeers{}}}
			r.Buckets = []port.Bucket{b}
			r.report.Data = &recovery.Data{Series: "a", Revision: 20,
				Terms: []wal.LogEnd{{Index: 20, Term: 2}}}

			err := r.checkBucketNotAhead()
			if c.advised == "" {
				if err != nil {
					t.Errorf("the survivor is refused: %v", err)
				}
			} else if err == nil || !strings.Contains(err.Error(), "with series="+c.advised) {
				t.Errorf("got %v, want the advice to restore series %s", err, c.advised)
			}
		})
	}
}
