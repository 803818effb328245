package fetch

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
)

var errUnavailable = errors.New("unavailable")

type denied struct{ error }

func (denied) Permanent() bool { return true }

// fake holds log objects whose content is their name, repeated.
type fake struct {
	port.Bucket
	archive.Catalog
	repeat int
	// fail is consulted before each request, each name and the second half of each body.
	fail       func() error
	gets, open atomic.Int64
}

func newFake(objects uint64, repeat int) *fake {
	f := &fake{repeat: repeat, fail: func() error { return nil }}
	for i := range objects {
		f.Add(archive.Object{History: "h", Kind: archive.Log, First: i + 1,
			Point: archive.Point{Index: i + 1}})
	}
	return f
}

type fakeBody struct {
	io.Reader
	open *atomic.Int64
}

func (b fakeBody) Close() error {
	b.open.Add(-1)
	return nil
}

func (f *fake) Get(name string) (io.ReadCloser, error) {
	f.gets.Add(1)
	if err := f.fail(); err != nil {
		return nil, err
	}
	content := bytes.Repeat([]byte(name), f.repeat)
	body := io.Reader(bytes.NewReader(content))
	if err := f.fail(); err != nil {
		body = io.MultiReader(bytes.NewReader(content[:len(content)/2]), iotest.ErrReader(err))
	}
	f.open.Add(1)
	return fakeBody{iotest.DataErrReader(body), &f.open}, nil
}

func (f *fake) List(_, after string, visit func(string, int64) bool) error {
	for _, o := range f.Logs {
		if o.Name() <= after {
			continue
		}
		if err := f.fail(); err != nil || !visit(o.Name(), 0) {
			return err
		}
	}
	return nil
}

func (f *fake) wantContent(t *testing.T, b port.Bucket, i int) {
	t.Helper()
	name := f.Logs[i].Name()
	body, err := b.Get(name)
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	got, err := io.ReadAll(body)
	if err != nil || string(got) != strings.Repeat(name, f.repeat) {
		t.Fatalf("%s: %d wrong bytes, error %v", name, len(got), err)
	}
}

func retrier(t *testing.T, f *fake) *Retrier {
	return &Retrier{Bucket: f, Context: t.Context(), Timeout: 5 * time.Minute,
		OnRetry: func(error) {}}
}

func TestRetrier_DeliversEachByteAndNameOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(100, 50)
		random := rand.New(rand.NewPCG(1, 1))
		f.fail = func() error { return []error{nil, nil, errUnavailable}[random.IntN(3)] }
		r := retrier(t, f)
		for i := range f.Logs {
			f.wantContent(t, r, i)
		}
		all, err := archive.List(r)
		if err != nil || !slices.Equal(all[0].Logs, f.Logs) || f.open.Load() != 0 {
			t.Errorf("listed %v, error %v; %d bodies are open", all, err, f.open.Load())
		}
	})
}

func TestRetrier_GivesUp(t *testing.T) {
	for cause, attempts := range map[error][2]int64{
		errUnavailable: {30, 70}, denied{errUnavailable}: {1, 1},
		port.ErrNotExist: {1, 1}, port.ErrObjectCorrupt: {1, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(1, 1)
			f.fail = func() error { return cause }
			p := NewPrefetcher(retrier(t, f), &f.Catalog)
			defer p.Stop()
			_, err := p.Get(f.Logs[0].Name())
			if n := f.gets.Load(); !errors.Is(err, cause) || n < attempts[0] || n > attempts[1] {
				t.Errorf("%#v: error %v after %d attempts", cause, err, n)
			}
		})
	}
}

func TestPrefetcher_IsBoundedAndServesAnyOrder(t *testing.T) {
	// Short objects fill the window. Long ones each keep a download open.
	for repeat, ahead := range map[int]int64{1: window + 1, 2000: maxDownloads} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(1000, repeat)
			p := NewPrefetcher(f, &f.Catalog)
			f.wantContent(t, p, 0)
			synctest.Wait()
			if got := f.gets.Load() - 1; got != ahead {
				t.Errorf("%d objects are prefetched, want %d", got, ahead)
			}
			for _, i := range []int{1, 2, 100, 100, 5, 900, 999, 0} {
				f.wantContent(t, p, i)
			}
			p.Stop()
			synctest.Wait()
			if n := f.open.Load(); n != 0 {
				t.Errorf("%d bodies are open", n)
			}
		})
	}
}

func TestReadAhead_DeliversAllBytesBeforeTheError(t *testing.T) {
	content := make([]byte, (aheadChunks+3)*chunkBytes)
	for i := range content {
		content[i] = byte(i % 251)
	}
	for _, size := range []int{0, 1, chunkBytes, len(content) - 1} {
		for _, end := range []error{io.EOF, io.ErrUnexpectedEOF} {
			body := io.MultiReader(bytes.NewReader(content[:size]), iotest.ErrReader(end))
			r := newReadAhead(io.NopCloser(iotest.HalfReader(body)))
			got, err := io.ReadAll(r)
			if !bytes.Equal(got, content[:size]) || cmp.Or(err, io.EOF) != end || r.Close() != nil {
				t.Errorf("%d bytes and %v give %d bytes and %v", size, end, len(got), err)
			}
		}
	}
}
