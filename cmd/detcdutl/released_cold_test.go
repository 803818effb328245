package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/disk/disktest"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

// These releases wrote a directory and buckets like those of disktest.DiskIDs. Version 0.3.0 is
// commit e0b3f8e9, and 0.4.0 is 2b2eea90.
const release020, release030, release040 = "126c0001", "0.3.0", "0.4.0"

// A directory with values in files, authors, users and leases gives each answer that the build gave
// which wrote it: all keys and HashKV at several revisions, and every version of every key with its
// author. It does so again after this build has run there.
func TestReleasedData_AnswersAsItsBuildDid(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for _, build := range []string{
		disktest.Cold, disktest.LogNames, disktest.DiskIDs, release020, release030, release040,
	} {
		t.Run(build, func(t *testing.T) { answersAsItsBuildDid(t, build) })
	}
}

func answersAsItsBuildDid(t *testing.T, build string) {
	dir, answers := disktest.DataDir(t, build), disktest.Answers(t, build)
	for _, start := range []string{"first", "second"} {
		out, err := run("verify", "--data-dir", dir)
		if err != nil || !strings.Contains(out, "revision 67, 114 keys, 1 members\n") {
			t.Fatalf("verify before the %s start: error %v, printed\n%s", start, err, out)
		}
		t.Run(start+" start", func(t *testing.T) { givesAnswers(t, dir, answers) })
	}
}

// What is in a bucket is a released format, and so are the hashes of the states that it names.
func TestReleasedData_BucketsRestoreWhatTheirBuildHad(t *testing.T) {
	suite.Long(t, suite.RealTime)
	plain, secret, key := disktest.Buckets(t)
	restoreWhatTheirBuildHad(t, disktest.WithBackups, key, plain, secret)
	for _, build := range []string{
		disktest.LogNamesBuckets, disktest.DiskIDsBuckets, release020 + "-buckets",
		release030 + "-buckets", release040 + "-buckets",
	} {
		dir := disktest.DataDir(t, build)
		restoreWhatTheirBuildHad(t, build, filepath.Join(dir, "key.txt"),
			filepath.Join(dir, "plain"), filepath.Join(dir, "secret"))
	}
}

func restoreWhatTheirBuildHad(t *testing.T, build, key string, buckets ...string) {
	answers := disktest.Answers(t, build)
	for i, a := range answers { // a restore voids all tokens, which takes a revision of the users
		answers[i].Response = bytes.ReplaceAll(a.Response,
			[]byte(`"authRevision":"11"`), []byte(`"authRevision":"12"`))
	}
	for _, bucket := range buckets {
		t.Run(build+"/"+filepath.Base(bucket), func(t *testing.T) {
			replayed := len(filesOf(t, bucket, "*/log/*"))
			if build == release030+"-buckets" || build == release040+"-buckets" {
				replayed-- // the first segment after a change of bucket continues the other bucket
			}
			mentions(t, says(t, "backup verify", urlOf(bucket), "--identity", key),
				" "+pluralize(replayed, "hash check")+" passed",
				"All objects are in order.\n")
			const peer = "http://127.0.0.1:32918" // the ids in the answers follow from it
			dir := vacant(t)
			says(t, "restore --from", urlOf(bucket), "--identity", key, "--data-dir", dir,
				"--initial-cluster", "default="+peer, "--initial-advertise-peer-urls", peer,
				"--keep-revisions")
			cleanUp(t, dir)
			givesAnswers(t, dir, answers)
		})
	}
}

// givesAnswers starts a member, and compares its answers with those of an earlier build.
func givesAnswers(t *testing.T, dir string, answers []disktest.Answer) {
	t.Helper()
	if len(answers) != 147 {
		t.Fatalf("there are %d answers", len(answers))
	}
	s, ctx, stop := startReleased(t, dir)
	defer stop()
	api := jsonAPI{t, ctx, "http://" + s.ClientAddr().String(), map[string]string{}}
	defer http.DefaultClient.CloseIdleConnections()
	for _, a := range answers {
		got, want := lasting(t, api.callAs(a.User, a.Path, a.Request)), lasting(t, a.Response)
		if got != want {
			from := 0
			for from+40 < min(len(got), len(want)) && got[from:from+40] == want[from:from+40] {
				from++
			}
			t.Errorf("%s asks %s %s:\n got …%.200s\nwant …%.200s",
				a.User, a.Path, a.Request, got[from:], want[from:])
		}
	}
}

// jsonAPI calls a member as one of the users of disktest.Answers.
type jsonAPI struct {
	t      *testing.T
	ctx    context.Context
	url    string
	tokens map[string]string // by user
}

func (api jsonAPI) callAs(user, path string, request []byte) []byte {
	api.t.Helper()
	if api.tokens[user] == "" {
		var login struct{ Token string }
		who := fmt.Appendf(nil, `{"name": %q, "password": %q}`, user, user+"'s password")
		answer := api.call("", "auth/authenticate", who)
		if err := json.Unmarshal(answer, &login); err != nil || login.Token == "" {
			api.t.Fatalf("log in as %s: %s", user, answer)
		}
		api.tokens[user] = login.Token
	}
	return api.call(api.tokens[user], path, request)
}

func (api jsonAPI) call(token, path string, request []byte) []byte {
	api.t.Helper()
	r, err := http.NewRequestWithContext(api.ctx, "POST", api.url+"/v3/"+path, bytes.NewReader(request))
	if err != nil {
		api.t.Fatal(err)
	}
	if token != "" {
		r.Header.Set("Authorization", token)
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		api.t.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		api.t.Fatal(err)
	}
	return answer
}

// lasting is a response without what a restart changes: the term, and what is left of a lease that
// is there. Of an error it has the code and the message.
func lasting(t *testing.T, response []byte) string {
	t.Helper()
	var fields map[string]any
	if err := json.Unmarshal(response, &fields); err != nil {
		t.Fatalf("%v: %.200s", err, response)
	}
	if fields["code"] != nil {
		return fmt.Sprint("error ", fields["code"], ": ", fields["message"])
	}
	if header, ok := fields["header"].(map[string]any); ok {
		delete(header, "raft_term")
	}
	if fields["grantedTTL"] != nil {
		delete(fields, "TTL")
	}
	return fmt.Sprint(fields) // in the order of keys
}

// The directories are of the format versions that they stand for.
func TestReleasedData_FormatVersions(t *testing.T) {
	for build, want := range map[string]format.Version{
		disktest.Early: 1, disktest.Users: 4, disktest.Values: 6, disktest.Cold: 8,
		disktest.LogNames: 12, disktest.DiskIDs: 13, release020: 13, release030: 14, release040: 14,
	} {
		if m, _ := releasedSnapshot(t, disktest.DataDir(t, build)); m.Format() != want {
			t.Errorf("%s is of format version %d, want %d", build, m.Format(), want)
		}
	}
}

// The directory of disktest.Cold has all that it is there for. Its snapshot names values in files,
// of each kind, and the log after the snapshot depends on them.
func TestReleasedData_HasColdValues(t *testing.T) {
	dir := disktest.DataDir(t, disktest.Cold)
	m, files := releasedSnapshot(t, dir)
	v := m.Publish()
	for all, more := v.Stored(), true; more; {
		var err error
		if _, more, err = all.Next(); err != nil {
			t.Fatal(err)
		}
	}
	for _, kind := range []string{"object, whole", "object, difference", "aged, whole", "crowded, whole"} {
		if n := len(files.read[kind]); n < 10 {
			t.Errorf("the snapshot names %d values of the kind %q", n, kind)
		}
	}

	index, _ := m.Applied()
	log, err := run("wal", "dump", "--data-dir", dir, "--from", fmt.Sprint(index+1))
	if err != nil {
		t.Fatal(err)
	}
	for key, request := range map[string]string{
		"object/0": "value(object/0)=", "object/1": "value(object/1)!=",
		"object/2": "value(object/2)<", "object/3": "value(object/3)>",
		"object/4": "put object/4= ignore-value", "object/5": "(3051 bytes) prev",
		"object/6": "delete object/6 prev", "crowded/19": "value(crowded/..crowded0)>",
	} {
		if !v.InFile([]byte(key)) || !strings.Contains(log, request) {
			t.Errorf("%s is in a file: %v; the log after the snapshot has %q: %v",
				key, v.InFile([]byte(key)), request, strings.Contains(log, request))
		}
	}
}

// releasedSnapshot reads the newest snapshot of a data directory, without the log after it.
func releasedSnapshot(t *testing.T, dir string) (*statemachine.Machine, *notedFiles) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, d := disk.PeekWithoutLog(dir)
	all, err := snapshot.List(d)
	must(err)
	newest := all[len(all)-1]
	r, err := snapshot.Open(d, newest.Index, newest.Term)
	must(err)
	files, err := values.Open(d, r.Identity(), values.Options{})
	must(err)
	must(r.Close())
	t.Cleanup(func() { must(files.Close()) })
	noted := &notedFiles{files, map[string]map[store.Extent]bool{}}
	mark := wal.SnapshotMark{Index: newest.Index, Term: newest.Term}
	m, _, err := snapshot.LoadWith(d, mark, format.Newest,
		store.External{Files: storetest.Files(noted.ReadExtent)})
	must(err)
	return m, noted
}

// notedFiles are files of values that note what is read of them.
type notedFiles struct {
	files store.ValueFiles
	// read are the pieces, by the key up to its slash and the way in which they are stored.
	read map[string]map[store.Extent]bool
}

func (f *notedFiles) ReadExtent(p store.Extent, size int, base func() ([]byte, error)) ([]byte, error) {
	way := "whole"
	encoded, err := f.files.ReadExtent(p, size, func() ([]byte, error) {
		way = "difference"
		return base()
	})
	kv := &mvccpb.KeyValue{}
	if err == nil {
		err = proto.Unmarshal(encoded, kv)
	}
	group, _, _ := strings.Cut(string(kv.GetKey()), "/")
	kind := group + ", " + way
	if f.read[kind] == nil {
		f.read[kind] = map[store.Extent]bool{}
	}
	f.read[kind][p] = true
	return encoded, err
}
