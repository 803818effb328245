package bucket

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/bucket/buckettest"
	"github.com/detcd/detcd/node/port"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, url string, o Options) *Bucket {
	t.Helper()
	b, err := Open(url, o)
	check(t, err)
	t.Cleanup(func() { check(t, b.Close()) })
	return b
}

func dirURL(dir string) string { return "file:///" + strings.TrimLeft(filepath.ToSlash(dir), "/") }

func file(t *testing.T, content string) string {
	name := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(name, []byte(content), 0o600))
	return name
}

// keyed returns options with a new pair of keys.
func keyed(t *testing.T) Options {
	//lint:ignore SA1019 most users have such keys
	key, err := age.GenerateX25519Identity()
	check(t, err)
	return Options{Recipients: []string{key.Recipient().String()},
		IdentityFiles: []string{file(t, key.String())}}
}

// noise can't be compressed.
func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(b)
	return b
}

func writing(content []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}
}

func put(t *testing.T, b *Bucket, name string, content []byte) int64 {
	t.Helper()
	stored, err := b.Put(name, writing(content))
	check(t, err)
	return stored
}

func get(b *Bucket, name string) ([]byte, error) {
	r, err := b.Get(name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

func list(t *testing.T, b *Bucket, prefix, after string) (names []string) {
	t.Helper()
	check(t, b.List(prefix, after, func(name string, _ int64) bool {
		names = append(names, name)
		return true
	}))
	return names
}

// wantError wants one that says nothing of the object, and has these words.
func wantError(t *testing.T, err error, words ...string) {
	t.Helper()
	for _, not := range []error{nil, port.ErrObjectCorrupt, port.ErrNotExist, io.EOF, io.ErrUnexpectedEOF} {
		if errors.Is(err, not) {
			t.Fatalf("the error is: %v", err)
		}
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("the error lacks %q: %v", word, err)
		}
	}
}

func TestContract(t *testing.T) {
	suite.Long(t, suite.RealTime)
	run := func(t *testing.T, url string) {
		for name, test := range map[string]func(*testing.T, string){
			"RoundTrip": testRoundTrip, "FailedWrite": testFailedWrite, "List": testList,
			"Keys": testKeys, "Close": testClose,
		} {
			t.Run(name, func(t *testing.T) { test(t, url+"/"+name) })
		}
	}
	t.Run("Directory", func(t *testing.T) { run(t, dirURL(t.TempDir())) })
	t.Run("S3", func(t *testing.T) {
		s := buckettest.Start(t)
		use(t, s.Env)
		run(t, s.URL)
		left, err := s.Client.ListMultipartUploads(t.Context(), buckettest.Bucket, "", "", "", "", 9)
		if err != nil || len(left.Uploads) > 0 {
			t.Errorf("unfinished uploads: %v, %v", left.Uploads, err)
		}
		if s.Real {
			t.Setenv("AWS_SECRET_ACCESS_KEY", "a-wrong-secret")
			wantError(t, open(t, s.URL, Options{}).Check(), "AWS_SECRET_ACCESS_KEY are wrong")
		}
	})
}

func testRoundTrip(t *testing.T, url string) {
	for _, o := range []Options{{}, keyed(t)} {
		b := open(t, url, o)
		check(t, b.Check())
		for name, size := range map[string]int{"h/empty": 0, "h/empty.db": 0, "h/a b+c%": 1000,
			"h/part.db": partBytes(0), "h/parts": 2*partBytes(0) + 1} {
			content := noise(size)
			stored := put(t, b, name, content)
			if got, err := get(b, name); err != nil || !bytes.Equal(got, content) {
				t.Fatalf("%s: %d bytes of %d, %v", name, len(got), size, err)
			}
			var all []listedObject
			check(t, b.List("", "", func(name string, stored int64) bool {
				all = append(all, listedObject{name, stored})
				return true
			}))
			if want := []listedObject{{name, stored}}; !slices.Equal(all, want) {
				t.Errorf("listed: %v, want %v", all, want)
			}
			check(t, b.Remove(name))
			check(t, b.Remove(name))
			if _, err := get(b, name); !errors.Is(err, port.ErrNotExist) {
				t.Errorf("%s after its removal: %v", name, err)
			}
		}
		if stored := put(t, b, "zeros", make([]byte, 1<<20)); stored > 1<<10 {
			t.Errorf("a megabyte of zeros takes %d bytes", stored)
		}
		check(t, b.Remove("zeros"))
	}
}

func testFailedWrite(t *testing.T, url string) {
	b := open(t, url, Options{})
	unseen := func() {
		if _, err := get(b, "h/a"); !errors.Is(err, port.ErrNotExist) || list(t, b, "", "") != nil {
			t.Errorf("a part of an object is seen: %v, %v", list(t, b, "", ""), err)
		}
	}
	for _, size := range []int{10, partBytes(0) + 1<<20} {
		failure := errors.New("no more")
		_, err := b.Put("h/a", func(w io.Writer) error {
			check(t, writing(noise(size))(w))
			unseen()
			return failure
		})
		if !errors.Is(err, failure) {
			t.Errorf("put: %v", err)
		}
		unseen()
	}
}

func testList(t *testing.T, url string) {
	b, encrypted := open(t, url, Options{}), open(t, url, keyed(t))
	names := []string{"g/log/1", "h/base/1", "h/log/1", "h/log/1-2", "h/log/1.db", "h/log/2", "i/x"}
	for i, name := range names {
		put(t, []*Bucket{b, encrypted}[i%2], name, []byte(name))
	}
	put(t, b, "h/base/1", []byte("h/base/1")) // now it is there in both forms
	put(t, open(t, url+"2", Options{}), "h/log/3", nil)
	_, err := b.upload("h/log/README", writing([]byte("of somebody else")))
	check(t, err)
	for _, prefix := range []string{"", "h/", "h/l", "h/log/", "h/log/1", "h/log/1.", "none/"} {
		for _, after := range append([]string{"", "h/", "h/log/", "h/log/0", "z"}, names...) {
			want := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
				return name <= after || !strings.HasPrefix(name, prefix)
			})
			if got := list(t, b, prefix, after); !slices.Equal(got, want) {
				t.Errorf("prefix %q, after %q: %v, want %v", prefix, after, got, want)
			}
		}
	}
	visits := 0
	check(t, b.List("", "", func(string, int64) bool { visits++; return visits < 3 }))
	if visits != 3 {
		t.Errorf("%d visits, and the third said stop", visits)
	}
	check(t, b.Remove("h/base/1"))
	if left := list(t, b, "h/base/", ""); left != nil {
		t.Errorf("one form is left of %v", left)
	}
}

func testKeys(t *testing.T, url string) {
	ours, other := keyed(t), keyed(t)
	put(t, open(t, url, Options{}), "plain", []byte("plain"))
	member := open(t, url, Options{Recipients: ours.Recipients})
	put(t, member, "secret", []byte("secret"))
	_, err := get(member, "secret")
	wantError(t, err, ErrNoKey.Error(), "--identity")
	_, err = get(open(t, url, other), "secret")
	wantError(t, err, ErrNoKey.Error(), "another key than "+other.Recipients[0])
	both := open(t, url, Options{IdentityFiles: append(other.IdentityFiles, ours.IdentityFiles...)})
	for _, name := range []string{"plain", "secret"} {
		if got, err := get(both, name); string(got) != name || err != nil {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func testClose(t *testing.T, url string) {
	b := open(t, url, Options{})
	_, err := b.Put("a", func(io.Writer) error { return b.Close() })
	wantError(t, err, "closed")
	for _, err := range callAll(b) {
		wantError(t, err, "closed")
	}
	if names := list(t, open(t, url, Options{}), "", ""); names != nil {
		t.Errorf("a closed bucket has stored %v", names)
	}
}

// callAll makes each call once.
func callAll(b *Bucket) []error {
	_, put := b.Put("a", writing([]byte("a")))
	_, got := get(b, "a")
	return []error{put, got, b.Remove("a"), b.Check(),
		b.List("", "", func(string, int64) bool { return true })}
}

func TestSorter_TellsNamesInTheirOrder(t *testing.T) {
	parts := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "-", ".", "/b", ".db", ".zst", ".age",
		"z", "~"}), 0, 4)
	rapid.Check(t, func(t *rapid.T) {
		var names, keys, got []string
		for _, p := range rapid.SliceOf(parts).Draw(t, "names") {
			name := "a" + strings.Join(p, "")
			names = append(names, name)
			keys = append(keys, formatOf(name, rapid.Bool().Draw(t, "encrypted")).key(name))
		}
		slices.Sort(names)
		slices.Sort(keys)
		s := nameSorter{visit: func(name string, _ int64) bool { got = append(got, name); return true }}
		for _, key := range slices.Compact(keys) {
			s.add(key, 0)
		}
		if s.flush(); !slices.Equal(got, slices.Compact(names)) {
			t.Fatalf("%q of the keys %q", got, keys)
		}
	})
}

func TestGet_DamageIsGarbled(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for _, o := range []Options{{}, keyed(t)} {
		dir := t.TempDir()
		b := open(t, dirURL(dir), o)
		content := bytes.Repeat(noise(40), 9)
		put(t, b, "a", content)
		path := filepath.Join(dir, formatOf("a", o.Recipients != nil).key("a"))
		whole, err := os.ReadFile(path)
		check(t, err)
		for i := range whole {
			check(t, os.WriteFile(path, whole[:i], 0o600))
			if _, err := get(b, "a"); !errors.Is(err, port.ErrObjectCorrupt) {
				t.Errorf("cut to %d bytes of %d: %v", i, len(whole), err)
			}
			flipped := bytes.Clone(whole)
			flipped[i] ^= 1
			check(t, os.WriteFile(path, flipped, 0o600))
			// Nobody can tell a damaged key in the header from that of somebody else.
			inHeader := i < bytes.Index(whole, []byte("\n---"))
			got, err := get(b, "a")
			if !errors.Is(err, port.ErrObjectCorrupt) && !(inHeader && errors.Is(err, ErrNoKey)) &&
				(err != nil || !bytes.Equal(got, content)) {
				t.Errorf("byte %d of %d is changed: %v", i, len(whole), err)
			}
		}
	}
}

func TestDirectory_KeepsDatabasesAsTheyAreAndCleansUp(t *testing.T) {
	dir := t.TempDir()
	b := open(t, dirURL(dir), Options{})
	check(t, os.Mkdir(filepath.Join(dir, uploadsDir), 0o700))
	for name, idle := range map[string]time.Duration{"crashed.zst": 2 * time.Hour, "busy.zst": 0} {
		path := filepath.Join(dir, uploadsDir, name)
		check(t, os.WriteFile(path, nil, 0o600))
		check(t, os.Chtimes(path, time.Time{}, time.Now().Add(-idle)))
	}
	put(t, b, "h/a.db", []byte("content"))
	_, err := b.Put("h/b.db", func(w io.Writer) error {
		return errors.Join(writing(noise(2*chunkBytes))(w), errors.New("no more"))
	})
	wantError(t, err, "no more")
	if got, err := os.ReadFile(filepath.Join(dir, "h", "a.db")); string(got) != "content" {
		t.Errorf("the file holds %q, %v", got, err)
	}
	var left []os.DirEntry
	processtest.Poll(suite.Timeout(), time.Millisecond, func() bool {
		left, err = os.ReadDir(filepath.Join(dir, uploadsDir))
		return len(left) < 2
	})
	if len(left) != 1 || left[0].Name() != "busy.zst" {
		t.Errorf("uploads: %v, %v", left, err)
	}
	if names := list(t, b, "", ""); !slices.Equal(names, []string{"h/a.db"}) {
		t.Errorf("listed: %v", names)
	}
	_, err = b.Put("../outside", writing(nil))
	wantError(t, err, "invalid object name")
}

func TestDirectory_ThatHangsIsAnError(t *testing.T) {
	b := open(t, dirURL(t.TempDir()), Options{timeout: 5 * time.Millisecond})
	d := b.store.(*dirStore)
	for len(d.permits) < maxPendingCalls {
		wantError(t, d.do(d.ctx, func() error { <-t.Context().Done(); return nil }), "no answer")
	}
	d.listPermits = d.permits
	for _, err := range callAll(b) {
		wantError(t, err, "no answer")
	}
}

func TestDirectory_PutWaitsForNoListing(t *testing.T) {
	b := open(t, dirURL(t.TempDir()), Options{})
	d := b.store.(*dirStore)
	d.readUploads = func(string) ([]os.DirEntry, error) { <-t.Context().Done(); return nil, nil }
	for range maxPendingCalls {
		d.listPermits <- struct{}{}
	}
	roundTrip(t, b)
	d.timeout = 100 * time.Millisecond
	wantError(t, b.List("", "", func(string, int64) bool { return true }), "no answer")
}

func TestOpen_RefusesAndRepeatsNoSecret(t *testing.T) {
	buckettest.Setenv(t, buckettest.Env(t, "127.0.0.1:1")...) // Open calls nobody
	const secret = "HUSH"
	private := secretKeyPrefix + "1" + secret
	for i, c := range []struct {
		url  string
		o    Options
		want string
	}{
		{url: "https://key:HUSH@host/b", want: "s3://BUCKET"},
		{url: "s3://key:HUSH@bucket/p", want: "AWS_SECRET_ACCESS_KEY"},
		{url: "s3://key:HUSH/more@bucket/p", want: "AWS_SECRET_ACCESS_KEY"},
		{url: "s3://bucket/p?secret=HUSH", want: "supports only the parameters"},
		{url: "s3://bucket/p?endpoint=http://key:HUSH@host", want: "no password"},
		{url: "s3://bucket/p?endpoint=ftp://host:9000", want: "https://HOST"},
		{url: "s3://bucket/p&region=x", want: "must follow a ?"},
		{url: "s3://bucket/p&sse=AES256", want: "must follow a ?"},
		{url: "s3://bucket/p?sse=", want: "must be AES256"},
		{url: "s3://bucket/p?sse-kms-key-id=HUSH", want: "?sse=aws:kms"},
		{url: "s3://bucket/p?addressing-style=HUSH", want: "path or virtual"},
		{url: "s3://bucket/p ", want: "white space"},
		{"s3://bucket", Options{Recipients: []string{file(t, private)}}, "is a private key"},
		{"s3://bucket", Options{Recipients: []string{file(t, "# HUSH\n")}}, "is not an age or SSH"},
		{url: "s3:///p", want: "no valid bucket name"},
		{url: "file://relative/dir", want: "three slashes"},
		{"s3://bucket", Options{Recipients: []string{private}}, "is a private key"},
		{"s3://bucket", Options{Recipients: []string{"age1HUSH"}}, "is not an age or SSH"},
		{"s3://bucket", Options{Recipients: []string{""}}, "is not an age or SSH"},
		{"s3://bucket", Options{IdentityFiles: []string{private}}, "name of a file"},
		{"s3://bucket", Options{IdentityFiles: []string{file(t, private)}}, "not an age identity file"},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			_, err := Open(c.url, c.o)
			if wantError(t, err, c.want); strings.Contains(err.Error(), secret) {
				t.Errorf("the secret is repeated: %v", err)
			}
		})
	}
}
