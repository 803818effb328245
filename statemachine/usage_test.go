package statemachine

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/internal/mvcc"
)

// plainVersion is a version as the plain model of a search knows it.
type plainVersion struct {
	rev     int64
	bytes   int64
	deleted bool
}

// plainStore is a store that a search can be held to: all versions of each key, oldest first.
type plainStore struct {
	*grown
	random         *rand.Rand
	keys           map[string][]plainVersion
	rev, compacted int64
}

func newPlainStore(t *testing.T, seed uint64) *plainStore {
	return &plainStore{grown: &grown{t: t, m: New()}, random: rand.New(rand.NewPCG(seed, 0)), keys: map[string][]plainVersion{}, rev: 1, compacted: -1}
}

// drawKey draws one of some hundred keys, of which some have parts in common.
func (s *plainStore) drawKey() string {
	key := []string{"/a", "/b/", "/b", "/Ba/", "é/", "\xff", "x"}[s.random.IntN(7)]
	for range s.random.IntN(3) {
		key += []string{"/", "a", "b/", "É", "\xff", "\x80\x80", "\x90"}[s.random.IntN(7)]
	}
	return key
}

func (s *plainStore) write() {
	key := s.drawKey()
	was := s.keys[key]
	exists := len(was) > 0 && !was[len(was)-1].deleted
	s.rev++
	if s.random.IntN(3) == 0 {
		if !exists {
			s.rev--
			return
		}
		s.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte(key)}})
		s.keys[key] = append(was, plainVersion{s.rev, int64(proto.Size(&mvccpb.KeyValue{Key: []byte(key), ModRevision: s.rev})), true})
		return
	}
	value := strings.Repeat("v", s.random.IntN(100))
	s.put(key, value)
	kv := &mvccpb.KeyValue{Key: []byte(key), Value: []byte(value), ModRevision: s.rev, CreateRevision: s.rev, Version: 1}
	for i := len(was) - 1; i >= 0 && !was[i].deleted; i-- {
		kv.CreateRevision = was[i].rev
		kv.Version++
	}
	s.keys[key] = append(was, plainVersion{s.rev, int64(proto.Size(kv)), false})
}

// readable are the versions of a key that can be read, with a deletion if that is the last.
func (s *plainStore) readable(key string) []plainVersion {
	all := s.keys[key]
	from := 0
	for i, v := range all {
		if v.rev <= s.compacted {
			if from = i; v.deleted {
				from++
			}
		}
	}
	return all[from:]
}

func (s *plainStore) sorted() (keys []string) {
	for key := range s.keys {
		if len(s.readable(key)) > 0 {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// usage is what View.Usage is to answer.
func (s *plainStore) usage(q *UsageQuery, may func(string) bool) (u Usage) {
	for _, key := range s.sorted() {
		if !strings.HasPrefix(key, string(q.Prefix)) || !may(key) {
			continue
		}
		versions := s.readable(key)
		var a Amount
		for i, v := range versions {
			bytes := v.bytes + mvcc.VersionOverhead
			if v.rev > q.Since {
				a.Recent++
			}
			last := i == len(versions)-1
			if last {
				bytes += mvcc.KeyOverhead
			}
			if last && !v.deleted {
				a.Keys, a.Live = 1, bytes
			} else {
				a.History += bytes
			}
		}
		part := key
		if before, _, found := strings.Cut(key[len(q.Prefix):], string(q.Separator)); found {
			part = string(q.Prefix) + before + string(q.Separator)
		}
		u.Total.add(&a)
		at := slices.IndexFunc(u.Parts, func(p UsagePart) bool { return string(p.Prefix) == part })
		if at < 0 || part == string(q.Prefix) {
			at = len(u.Parts)
			u.Parts = append(u.Parts, UsagePart{Prefix: []byte(part)})
		}
		u.Parts[at].add(&a)
		if a.Keys > 0 {
			u.Largest = append(u.Largest, KeySize{[]byte(key), a.bytes()})
		}
	}
	u.PartsInAll = int64(len(u.Parts))
	slices.SortStableFunc(u.Parts, func(a, b UsagePart) int { return int(b.bytes() - a.bytes()) })
	slices.SortStableFunc(u.Largest, func(a, b KeySize) int { return int(b.Bytes - a.Bytes) })
	u.Parts = u.Parts[:min(len(u.Parts), q.Parts):min(len(u.Parts), q.Parts)]
	u.Largest = u.Largest[:min(len(u.Largest), q.Largest)]
	return u
}

// find is what View.Find is to answer, if it looks at all keys.
func (s *plainStore) find(q *FindQuery, fits func(key string) bool) (keys []string) {
	for _, key := range s.sorted() {
		versions := s.readable(key)
		deleted := versions[len(versions)-1].deleted
		if strings.HasPrefix(key, string(q.Prefix)) && fits(key) && (q.Deleted || !deleted) {
			keys = append(keys, fmt.Sprintf("%q %d %t", key, versions[len(versions)-1].rev, deleted))
		}
	}
	return keys
}

// Searches are held to a plain model, while the store grows and is compacted, and also of views that
// are older than the store by then.
func TestSearch_AsAPlainModel(t *testing.T) {
	everybody := Access{free: true}
	all := func(string) bool { return true }
	for seed := range uint64(30) {
		s := newPlainStore(t, seed)
		for range 40 {
			for range s.random.IntN(60) {
				s.write()
			}
			if s.random.IntN(4) == 0 && s.rev > s.compacted+1 {
				s.compacted = max(s.compacted, 0) + 1 + s.random.Int64N(s.rev-max(s.compacted, 0))
				s.compact(s.compacted)
			}
			for range s.random.IntN(3) {
				s.m.CompactStep(s.random.IntN(50))
			}
			view := s.m.Publish()
			view.Acquire()
			usage := &UsageQuery{Prefix: []byte([]string{"", "/", "/b", "/b/", "\xff", "x\x80\x80", "none"}[s.random.IntN(7)]), Separator: []byte("/"),
				Parts: 1 + s.random.IntN(20), Largest: 1 + s.random.IntN(20), Since: s.random.Int64N(s.rev + 1)}
			wantUsage := s.usage(usage, all)
			deleted, part := s.random.IntN(2) == 0, []string{"", "a", "/", "b/a", "É"}[s.random.IntN(5)]
			find := &FindQuery{Pattern: NewPattern(part, false), Prefix: usage.Prefix, Limit: 1 + s.random.IntN(9), Deleted: deleted}
			wantFound := s.find(find, func(key string) bool { return strings.Contains(key, part) })
			for range s.random.IntN(100) { // the view stays as it was
				s.write()
			}
			if got, ended := view.Usage(everybody, usage, nil); !ended || !reflect.DeepEqual(got, wantUsage) {
				t.Fatalf("seed %d, %+v:\n%+v, want\n%+v", seed, usage, got, wantUsage)
			}
			var found []string
			for more := true; more; more = find.From != nil {
				answer := view.Find(everybody, find, nil)
				if len(answer.Keys) > find.Limit {
					t.Fatalf("%d keys, and the limit is %d", len(answer.Keys), find.Limit)
				}
				for _, k := range answer.Keys {
					found = append(found, fmt.Sprintf("%q %d %t", k.Key, k.Mod, k.Deleted))
				}
				find.From = answer.Next
			}
			if !slices.Equal(found, wantFound) {
				t.Fatalf("seed %d, %q, deleted %t: found\n%q, want\n%q", seed, part, deleted, found, wantFound)
			}
			view.Release()
		}
	}
}

// Questions come in quick succession here, so most sums of one are still good for the next.
func TestUsage_KeptSumsAreRight(t *testing.T) {
	everybody, all, kept := Access{free: true}, func(string) bool { return true }, 0
	for seed := range uint64(10) {
		s := newPlainStore(t, seed)
		q := &UsageQuery{Separator: []byte("/"), Parts: 100, Largest: 1}
		old := s.m.Publish()
		old.Acquire()
		for range 600 {
			s.write()
			switch s.random.IntN(20) {
			case 0:
				if to := s.rev - s.random.Int64N(30); to > max(s.compacted, 0) {
					s.compacted = to
					s.compact(to)
				}
			case 1:
				q.Since = s.rev - s.random.Int64N(30)
			case 2:
				q.Prefix = []byte([]string{"", "", "/", "/b/"}[s.random.IntN(4)])
			case 4:
				q.Parts, q.Largest = 1+s.random.IntN(4), 1+s.random.IntN(4)
				q.Separator = []byte([]string{"/", "/", "a"}[s.random.IntN(3)])
			case 5:
				for range s.random.IntN(20) {
					s.write()
				}
			case 3: // a question that comes late leaves its sums, too
				old.Usage(everybody, q, nil)
				old.Release()
				old = s.m.Publish()
				old.Acquire()
			}
			s.m.CompactStep(5)
			v := s.m.Publish()
			kept += len((&usageSearch{view: v, query: q}).validSums())
			if got, _ := v.Usage(everybody, q, nil); !reflect.DeepEqual(got, s.usage(q, all)) {
				t.Fatalf("seed %d, %+v:\n%+v, want\n%+v", seed, q, got, s.usage(q, all))
			}
		}
	}
	if kept < 10_000 {
		t.Errorf("only %d sums were kept for a later question", kept)
	}
}

// After writes, a question looks at what they have changed, also where each key is a part.
func TestUsage_LooksAtLittleOnceItIsUpToDate(t *testing.T) {
	g := &grown{t: t, m: New()}
	const keys, written = 2 * usageLag, 3000
	put := func(i int) { g.put(fmt.Sprintf("/k/%06d", i*7919%keys), "value") }
	ask := func(prefix string, since int64) (looked int) {
		q := &UsageQuery{Prefix: []byte(prefix), Separator: []byte("/"), Parts: 10, Largest: 10, Since: since}
		u, _ := g.m.Publish().Usage(Access{free: true}, q, func() bool { looked += searchStep; return true })
		if u.Total.Keys != keys || u.Total.Recent != g.m.Revision()-since {
			t.Errorf("below %q: %+v", prefix, u.Total)
		}
		return looked
	}
	for i := range keys {
		put(i)
	}
	if !g.m.Publish().UsageOutdated(1) || ask("", 1) < keys || g.m.Publish().UsageOutdated(1) {
		t.Error("the first question did not look at all keys, or was not known to")
	}
	for n, prefix := range []string{"", "/k/"} {
		for i := range written {
			put(n*written + i)
		}
		if looked := ask(prefix, int64(n+1)*written); looked > keys/2 {
			t.Errorf("below %q, %d keys and versions were looked at", prefix, looked)
		}
	}
	if !g.m.Publish().UsageOutdated(keys) {
		t.Error("the sums are taken for up to date, though most writes are no longer recent")
	}
}

// All that is there is told, and no more: with nothing compacted, the sum is what the quota counts.
func TestUsage_IsWhatTheQuotaCounts(t *testing.T) {
	s := newPlainStore(t, 1)
	for range 2000 {
		s.write()
	}
	want := s.m.Recount()
	for _, t := range s.m.tables.all() {
		want -= t.Recount()
	}
	u, _ := s.m.Publish().Usage(Access{free: true}, &UsageQuery{Separator: []byte("/"), Parts: 1, Largest: 1}, nil)
	if u.Total.bytes() != want || want == 0 {
		t.Errorf("%+v: the store has %d bytes", u.Total, want)
	}
}

// Keys that a caller may not read are not counted, and not named.
func TestSearch_TellsOnlyWhatTheCallerMayRead(t *testing.T) {
	g := newGuarded(t)
	for _, key := range []string{"a/1", "a/2", "b/1", "q/1", "r/1", "r/secret", "s/secret"} {
		if err := g.apply(g.now("root"), &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key)}}); err != nil {
			t.Fatal(err)
		}
	}
	v := g.m.Publish()
	usage, find := &UsageQuery{Separator: []byte("/"), Parts: 10, Largest: 10}, &FindQuery{Limit: 10}
	for _, c := range []struct {
		who    Caller
		prefix string
		want   []string
	}{
		{g.now("alice"), "", []string{"a/1", "a/2", "a1", "r/1", "r/secret"}},
		{g.now("alice"), "r/s", []string{"r/secret"}},
		{g.now("alice"), "s", nil},
		{g.now("root"), "s", []string{"s/secret", "secret"}},
		{Caller{}, "", nil},
		{g.now("nobody"), "", nil},
	} {
		usage.Prefix, find.Prefix = []byte(c.prefix), []byte(c.prefix)
		u, _ := v.Usage(v.Access(c.who), usage, nil)
		f := v.Find(v.Access(c.who), find, nil)
		var largest, found []string
		for _, k := range u.Largest {
			largest = append(largest, string(k.Key))
		}
		slices.Sort(largest)
		for _, k := range f.Keys {
			found = append(found, string(k.Key))
		}
		if !slices.Equal(found, c.want) || !slices.Equal(largest, c.want) || u.Total.Keys != int64(len(c.want)) || f.Searched != u.Total.Keys || f.Next != nil {
			t.Errorf("%q below %q: found %q of %d, of %+v the largest are %q; want %q", c.who.User, c.prefix, found, f.Searched, u.Total, largest, c.want)
		}
	}
}

// A search ends when it is told to, and a later one can go on.
func TestSearch_EndsWhenItIsTold(t *testing.T) {
	g := &grown{t: t, m: New()}
	const keys = 5 * searchStep
	for i := range keys {
		g.put(fmt.Sprintf("/%06d", i), "")
	}
	v := g.m.Publish()
	asked := 0
	never := func() bool { asked++; return false }
	if _, ended := v.Usage(Access{free: true}, &UsageQuery{Separator: []byte("/"), Parts: 1, Largest: 1}, never); ended || asked != 1 {
		t.Errorf("it went on: %t, asked %d times", ended, asked)
	}
	q := &FindQuery{Pattern: NewPattern("0", false), Limit: keys + 1}
	found, answers := 0, 0
	for more := true; more; more = q.From != nil {
		f := v.Find(Access{free: true}, q, never)
		found += len(f.Keys)
		answers++
		q.From = f.Next
	}
	if found != keys || answers != 5 {
		t.Errorf("%d of %d keys were found in %d answers", found, keys, answers)
	}
}

// Long names don't make a large answer.
func TestFind_AnswersAreBounded(t *testing.T) {
	g := &grown{t: t, m: New()}
	long := strings.Repeat("k", 300<<10)
	for i := range 10 {
		g.put(fmt.Sprint(i, long), "")
	}
	q := &FindQuery{Limit: 1000}
	var answers []int
	for more := true; more; more = q.From != nil {
		f := g.m.Publish().Find(Access{free: true}, q, nil)
		answers = append(answers, len(f.Keys))
		q.From = f.Next
	}
	if !slices.Equal(answers, []int{4, 4, 2}) {
		t.Errorf("the answers have %v keys", answers)
	}
}

func TestPattern(t *testing.T) {
	for _, c := range []struct {
		pattern, key       string
		fits, whateverCase bool
	}{
		{"", "a", true, true},
		{"b/c", "/ab/cd", true, true},
		{"B/c", "/ab/cd", false, true},
		{"É", "/é", false, true},
		{"é", "/É", false, true},
		{"é", "/É\xff", false, false},
		{"A", "/a\xff", false, true},
		{"/a*", "/abc", true, true},
		{"a*", "/abc", false, false},
		{"*c", "/abc", true, true},
		{"*b*", "/abc", true, true},
		{"/a?c", "/abc", true, true},
		{"/a?c", "/aéc", true, true},
		{"/a??c", "/aéc", false, false},
		{"/a?c", "/ac", false, false},
		{"*??x*", "世xy", false, false},
		{"*?x*", "世xy", true, true},
		{"*a*b*c", "abcabd", false, false},
		{"*a*b*c", "abcabc", true, true},
		{"**", "a", true, true},
		{"?", "", false, false},
		{"*", "", true, true},
	} {
		for ignore, want := range map[bool]bool{false: c.fits, true: c.whateverCase} {
			p := NewPattern(c.pattern, ignore)
			if got, _ := p.fits([]byte(c.key), nil); got != want {
				t.Errorf("%q fits %q: %t, ignoring case %t", c.key, c.pattern, got, ignore)
			}
		}
	}
	p := NewPattern(strings.Repeat("*a", 500)+"b", false)
	p.fits(bytes.Repeat([]byte("a"), 100_000), nil) // in time
}

// BenchmarkSearch has a million keys, written in their order or in another one: then they lie far
// apart in memory.
func BenchmarkSearch(b *testing.B) {
	const keys = 1_000_000
	value := strings.Repeat("v", 256)
	for _, c := range []struct {
		name           string
		step, versions int
	}{{"ordered", 1, 1}, {"scattered", 7919, 1}, {"scattered-twice", 7919, 2}} {
		g := &grown{t: b, m: New()}
		for i := range keys * c.versions {
			n := i * c.step % keys
			g.put(fmt.Sprintf("/registry/pods/ns-%03d/%09d", n/2000, n), value)
			if i%100 == 0 {
				g.m.Publish()
			}
		}
		v := g.m.Publish()
		b.Run("usage/"+c.name, func(b *testing.B) {
			q := &UsageQuery{Prefix: []byte("/registry/pods/"), Separator: []byte("/"), Parts: 100, Largest: 10, Since: math.MaxInt64}
			for b.Loop() {
				v.sums.Store(nil) // as for the first question
				if u, _ := v.Usage(Access{free: true}, q, nil); u.Total.Keys != keys {
					b.Fatal(u.Total)
				}
			}
		})
		b.Run("find/"+c.name, func(b *testing.B) {
			q := &FindQuery{Pattern: NewPattern("nowhere", false), Limit: 100}
			for b.Loop() {
				if f := v.Find(Access{free: true}, q, nil); f.Searched != keys {
					b.Fatal(f)
				}
			}
		})
	}
}
