package statemachine

import (
	"fmt"
	"slices"
	"testing"

	"github.com/detcd/detcd/statemachine/inspect"
	"github.com/detcd/detcd/statemachine/logentry"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// After writes, a question looks at what they have changed, also where each key is a part.
func TestUsage_LooksAtLittleOnceItIsUpToDate(t *testing.T) {
	g := &grown{t: t, m: New()}
	const keys, written = 64 << 10, 3000 // so many keys are too many for outdated sums
	const searchStep = 1 << 10           // keys and versions between two calls of a GoOn
	put := func(i int) { g.put(fmt.Sprintf("/k/%06d", i*7919%keys), "value") }
	ask := func(prefix string, since int64) (looked int) {
		q := &inspect.UsageQuery{Prefix: []byte(prefix), Separator: []byte("/"), Parts: 10, Largest: 10, Since: since}
		u, _ := g.m.Publish().Usage(Access{unrestricted: true}, q, func() bool { looked += searchStep; return true })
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

// Keys that a caller may not read are not counted, and not named.
func TestSearch_TellsOnlyWhatTheCallerMayRead(t *testing.T) {
	g := newGuarded(t)
	for _, key := range []string{"a/1", "a/2", "b/1", "q/1", "r/1", "r/secret", "s/secret"} {
		if err := g.apply(g.now("root"), &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key)}}); err != nil {
			t.Fatal(err)
		}
	}
	v := g.m.Publish()
	usage, find := &inspect.UsageQuery{Separator: []byte("/"), Parts: 10, Largest: 10}, &inspect.FindQuery{Limit: 10}
	for _, c := range []struct {
		who    logentry.Caller
		prefix string
		want   []string
	}{
		{g.now("alice"), "", []string{"a/1", "a/2", "a1", "r/1", "r/secret"}},
		{g.now("alice"), "r/s", []string{"r/secret"}},
		{g.now("alice"), "s", nil},
		{g.now("root"), "s", []string{"s/secret", "secret"}},
		{logentry.Caller{}, "", nil},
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
