package inspect

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// modelVersion is a version in the reference model.
type modelVersion struct {
	rev     int64
	bytes   int64
	deleted bool
}

// model is a keyspace together with a reference model: all versions of each key, oldest first.
type model struct {
	*keyspace
	random         *rand.Rand
	keys           map[string][]modelVersion
	rev, compacted int64
}

func newModel(seed uint64) *model {
	return &model{
		keyspace: newKeyspace(), random: rand.New(rand.NewPCG(seed,
			0)), keys: map[string][]modelVersion{}, rev: 1, compacted: -1,
	}
}

// drawKey returns one of a few hundred keys, some of which share a prefix.
func (s *model) drawKey() string {
	key := []string{"/a", "/b/", "/b", "/Ba/", "é/", "\xff", "x"}[s.random.IntN(7)]
	for range s.random.IntN(3) {
		key += []string{"/", "a", "b/", "É", "\xff", "\x80\x80", "\x90"}[s.random.IntN(7)]
	}
	return key
}

func (s *model) write() {
	key := s.drawKey()
	was := s.keys[key]
	exists := len(was) > 0 && !was[len(was)-1].deleted
	s.rev++
	if s.random.IntN(3) == 0 {
		if !exists {
			s.rev--
			return
		}
		s.delete(key)
		size := proto.Size(&mvccpb.KeyValue{Key: []byte(key), ModRevision: s.rev})
		s.keys[key] = append(was, modelVersion{s.rev, int64(size), true})
		return
	}
	value := strings.Repeat("v", s.random.IntN(100))
	s.put(key, value)
	kv := &mvccpb.KeyValue{
		Key: []byte(key), Value: []byte(value), ModRevision: s.rev, CreateRevision: s.rev,
		Version: 1,
	}
	for i := len(was) - 1; i >= 0 && !was[i].deleted; i-- {
		kv.CreateRevision = was[i].rev
		kv.Version++
	}
	s.keys[key] = append(was, modelVersion{s.rev, int64(proto.Size(kv)), false})
}

// readable returns the readable versions of a key, including a final tombstone.
func (s *model) readable(key string) []modelVersion {
	all := s.keys[key]
	from := 0
	for i, v := range all {
		if v.rev <= s.compacted {
			from = i
			if v.deleted {
				from++
			}
		}
	}
	return all[from:]
}

func (s *model) sorted() (keys []string) {
	for key := range s.keys {
		if len(s.readable(key)) > 0 {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// usage returns the expected result of Usage.
func (s *model) usage(q *UsageQuery, may func(string) bool) (u Usage) {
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
				a.Keys = 1
				a.Live = bytes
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
			u.Largest = append(u.Largest, KeySize{[]byte(key), a.total()})
		}
	}
	u.PartsInAll = int64(len(u.Parts))
	slices.SortStableFunc(u.Parts, func(a, b UsagePart) int { return int(b.total() - a.total()) })
	slices.SortStableFunc(u.Largest, func(a, b KeySize) int { return int(b.Bytes - a.Bytes) })
	u.Parts = u.Parts[:min(len(u.Parts), q.Parts):min(len(u.Parts), q.Parts)]
	u.Largest = u.Largest[:min(len(u.Largest), q.Largest)]
	return u
}

// find returns the expected matches of a complete search.
func (s *model) find(q *FindQuery, fits func(key string) bool) (keys []string) {
	for _, key := range s.sorted() {
		versions := s.readable(key)
		deleted := versions[len(versions)-1].deleted
		if strings.HasPrefix(key, string(q.Prefix)) && fits(key) && (q.Deleted || !deleted) {
			keys = append(keys,
				fmt.Sprintf("%q %d %t", key, versions[len(versions)-1].rev, deleted))
		}
	}
	return keys
}

// Searches agree with the model while the keyspace grows and is compacted, also on older views.
func TestSearch_AsAPlainModel(t *testing.T) {
	all := func(string) bool { return true }
	for seed := range uint64(30) {
		s := newModel(seed)
		for range 40 {
			for range s.random.IntN(60) {
				s.write()
			}
			if s.random.IntN(4) == 0 && s.rev > s.compacted+1 {
				s.compacted = max(s.compacted, 0) + 1 + s.random.Int64N(s.rev-max(s.compacted, 0))
				s.Compact(s.compacted)
			}
			for range s.random.IntN(3) {
				s.sweep(s.random.IntN(50), s.view())
			}
			view := s.view()
			prefix := []string{"", "/", "/b", "/b/", "\xff", "x\x80\x80", "none"}[s.random.IntN(7)]
			usage := &UsageQuery{Prefix: []byte(prefix), Separator: []byte("/"),
				Parts: 1 + s.random.IntN(20), Largest: 1 + s.random.IntN(20),
				Since: s.random.Int64N(s.rev + 1)}
			wantUsage := s.usage(usage, all)
			deleted := s.random.IntN(2) == 0
			part := []string{"", "a", "/", "b/a", "É"}[s.random.IntN(5)]
			find := &FindQuery{
				Pattern: NewPattern(part,
					false), Prefix: usage.Prefix, Limit: 1 + s.random.IntN(9), Deleted: deleted,
			}
			wantFound := s.find(find, func(key string) bool { return strings.Contains(key, part) })
			for range s.random.IntN(100) { // the view stays as it was
				s.write()
			}
			got, ended := s.cache.Usage(view, allKeys, usage, nil)
			if !ended || !reflect.DeepEqual(got, wantUsage) {
				t.Fatalf("seed %d, %+v:\n%+v, want\n%+v", seed, usage, got, wantUsage)
			}
			var found []string
			for more := true; more; more = find.From != nil {
				answer := Find(view, allKeys, find, nil)
				if len(answer.Keys) > find.Limit {
					t.Fatalf("%d keys, and the limit is %d", len(answer.Keys), find.Limit)
				}
				for _, k := range answer.Keys {
					found = append(found, fmt.Sprintf("%q %d %t", k.Key, k.Mod, k.Deleted))
				}
				find.From = answer.Next
			}
			if !slices.Equal(found, wantFound) {
				t.Fatalf("seed %d, %q, deleted %t: found\n%q, want\n%q", seed, part, deleted,
					found, wantFound)
			}
		}
	}
}

// Queries follow each other closely, so most cached segments are reused.
func TestUsage_KeptSumsAreRight(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	all := func(string) bool { return true }
	kept := 0
	for seed := range uint64(10) {
		s := newModel(seed)
		q := &UsageQuery{Separator: []byte("/"), Parts: 100, Largest: 1}
		old := s.view()
		for range 600 {
			s.write()
			switch s.random.IntN(20) {
			case 0:
				if to := s.rev - s.random.Int64N(30); to > max(s.compacted, 0) {
					s.compacted = to
					s.Compact(to)
				}
			case 1:
				q.Since = s.rev - s.random.Int64N(30)
			case 2:
				q.Prefix = []byte([]string{"", "", "/", "/b/"}[s.random.IntN(4)])
			case 4:
				q.Parts = 1 + s.random.IntN(4)
				q.Largest = 1 + s.random.IntN(4)
				q.Separator = []byte([]string{"/", "/", "a"}[s.random.IntN(3)])
			case 5:
				for range s.random.IntN(20) {
					s.write()
				}
			case 3: // a question that comes late leaves its sums, too
				s.cache.Usage(old, allKeys, q, nil)
				old = s.view()
			}
			s.sweep(5, old)
			v := s.view()
			kept += len((&usageScan{cache: &s.cache, view: v, query: q}).cachedSegments())
			got, _ := s.cache.Usage(v, allKeys, q, nil)
			if !reflect.DeepEqual(got, s.usage(q, all)) {
				t.Fatalf("seed %d, %+v:\n%+v, want\n%+v", seed, q, got, s.usage(q, all))
			}
		}
	}
	if kept < 10_000 {
		t.Errorf("only %d sums were kept for a later question", kept)
	}
}

// Without a compaction, the total equals the size that the quota counts.
func TestUsage_IsWhatTheQuotaCounts(t *testing.T) {
	s := newModel(1)
	for range 2000 {
		s.write()
	}
	want := s.Recount()
	u, _ := s.cache.Usage(s.view(), allKeys,
		&UsageQuery{Separator: []byte("/"), Parts: 1, Largest: 1}, nil)
	if u.Total.total() != want || want == 0 {
		t.Errorf("%+v: the store has %d bytes", u.Total, want)
	}
}

// A search can be cancelled, and a later one can continue it.
func TestSearch_EndsWhenItIsTold(t *testing.T) {
	g := newKeyspace()
	const keys = 5 * checkInterval
	for i := range keys {
		g.put(fmt.Sprintf("/%06d", i), "")
	}
	v := g.view()
	asked := 0
	never := func() bool { asked++; return false }
	query := &UsageQuery{Separator: []byte("/"), Parts: 1, Largest: 1}
	_, ended := g.cache.Usage(v, allKeys, query, never)
	if ended || asked != 1 {
		t.Errorf("it went on: %t, asked %d times", ended, asked)
	}
	q := &FindQuery{Pattern: NewPattern("0", false), Limit: keys + 1}
	var found, answers int
	for more := true; more; more = q.From != nil {
		f := Find(v, allKeys, q, never)
		found += len(f.Keys)
		answers++
		q.From = f.Next
	}
	if found != keys || answers != 5 {
		t.Errorf("%d of %d keys were found in %d answers", found, keys, answers)
	}
}

// A glob may compare each of its bytes with each of a key's, so few long keys use up the time.
func TestFind_CountsTheBytesThatItCompares(t *testing.T) {
	g := newKeyspace()
	for i := range 10 {
		g.put(fmt.Sprint(i, strings.Repeat("a", 10_000)), "")
	}
	q := &FindQuery{Pattern: NewPattern("*"+strings.Repeat("a", 1000)+"b", false), Limit: 10}
	if f := Find(g.view(), allKeys, q, func() bool { return false }); f.Searched != 1 {
		t.Errorf("it has searched %d keys before it asked whether to continue", f.Searched)
	}
}

// Long keys do not make a large result.
func TestFind_AnswersAreBounded(t *testing.T) {
	g := newKeyspace()
	long := strings.Repeat("k", 300<<10)
	for i := range 10 {
		g.put(fmt.Sprint(i, long), "")
	}
	q := &FindQuery{Limit: 1000}
	var answers []int
	for more := true; more; more = q.From != nil {
		f := Find(g.view(), allKeys, q, nil)
		answers = append(answers, len(f.Keys))
		q.From = f.Next
	}
	if !slices.Equal(answers, []int{4, 4, 2}) {
		t.Errorf("the answers have %v keys", answers)
	}
}

// BenchmarkSearch uses a million keys. Keys that are not written in order are scattered in memory.
func BenchmarkSearch(b *testing.B) {
	const keys = 1_000_000
	value := strings.Repeat("v", 256)
	for _, c := range []struct {
		name           string
		step, versions int
	}{{"ordered", 1, 1}, {"scattered", 7919, 1}, {"scattered-twice", 7919, 2}} {
		g := newKeyspace()
		for i := range keys * c.versions {
			n := i * c.step % keys
			g.put(fmt.Sprintf("/registry/pods/ns-%03d/%09d", n/2000, n), value)
			if i%100 == 0 {
				g.view()
			}
		}
		v := g.view()
		b.Run("usage/"+c.name, func(b *testing.B) {
			q := &UsageQuery{
				Prefix: []byte("/registry/pods/"), Separator: []byte("/"), Parts: 100, Largest: 10,
				Since: math.MaxInt64,
			}
			for b.Loop() {
				g.cache.sums.Store(nil) // as for the first question
				u, _ := g.cache.Usage(v, allKeys, q, nil)
				if u.Total.Keys != keys {
					b.Fatal(u.Total)
				}
			}
		})
		b.Run("find/"+c.name, func(b *testing.B) {
			q := &FindQuery{Pattern: NewPattern("nowhere", false), Limit: 100}
			for b.Loop() {
				if f := Find(v, allKeys, q, nil); f.Searched != keys {
					b.Fatal(f)
				}
			}
		})
	}
}
