package main

import (
	"bytes"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"

	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

func TestWALDump_ShowsWhatAShadowDoes(t *testing.T) {
	changed := logentry.Followed{KeyValue: store.KeyValue{Key: []byte("app/k"), Mod: 8}}
	var e logentry.Proposal
	for _, f := range []logentry.Follow{
		{Kind: logentry.FollowChanges,
			Changes: logentry.Changes{After: 7, List: []logentry.Followed{changed}}},
		{Kind: logentry.FollowUsers, Auth: logentry.ImportedAuth{TokenKey: []byte("secret"),
			Users: []*authpb.User{{Name: []byte("root"), Password: []byte("secret")}}}},
		{Kind: logentry.FollowPromote},
	} {
		e.Requests = append(e.Requests, f.Request())
	}
	const changes, promote = "1 changes after revision 7", "follow: promote"
	for _, c := range []struct {
		dump  walDump
		lines int
		has   string
	}{
		{walDump{}, 3, promote},
		{walDump{types: []string{"follow"}}, 3, changes},
		{walDump{types: []string{"put"}}, 0, ""},
		{walDump{prefix: "app/"}, 1, changes},
		{walDump{key: "other"}, 0, ""},
	} {
		for _, format := range []string{"simple", "json"} {
			var out bytes.Buffer
			c.dump.printer = &printer{out: &out, format: format}
			if err := c.dump.prepare(); err != nil {
				t.Fatal(err)
			}
			err := c.dump.printRequests(&dumpRecord{}, &e)
			if got := out.String(); err != nil || strings.Count(got, "\n") != c.lines ||
				!strings.Contains(got, c.has) || strings.Contains(got, "secret") {
				t.Errorf("error %v of %+v, want %d lines with %q:\n%s", err, c.dump, c.lines, c.has, got)
			}
		}
	}
}

func TestWALDump_NamesAdmissionsAndRepairs(t *testing.T) {
	admitted := logentry.MemberInfo{ID: 0xa, Disk: 0xd}
	vacant := logentry.MemberInfo{ID: 0xa, Replaces: 0xb, PeerURLs: []string{"URL"}}
	for want, c := range map[string]logentry.MemberChange{
		"bootstrap member a on disk d": {Kind: logentry.Bootstrap, Member: admitted},
		"bootstrap without member a":   {Kind: logentry.Bootstrap, Member: vacant},
		"admit member a on disk d":     {Kind: logentry.Admit, Member: admitted},
		"activate voter a":             {Kind: logentry.Activate, Member: admitted},
		"replace member b by a at URL": {Kind: logentry.Replace, Member: vacant},
	} {
		if got := changeText(&c); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
