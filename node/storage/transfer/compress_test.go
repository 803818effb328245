package transfer

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/port"
)

// objects are about n bytes that look like what Kubernetes stores: names that come again, numbers
// that do not. From the middle on they are noise, which can't be compressed.
func objects(n int) []byte {
	draw := rand.New(rand.NewPCG(1, 2))
	words := strings.Fields("metadata namespace uid managedFields f:status conditions " +
		"lastHeartbeatTime containers image sha256 env value kubelet")
	word := func() string { return words[draw.IntN(len(words))] }
	var b []byte
	for len(b) < n/2 {
		b = fmt.Appendf(b, "%s\x12\x0a%s:%08x", word(), word(), draw.Uint32())
	}
	for len(b) < n {
		b = append(b, byte(draw.Uint32()))
	}
	return b
}

// pack returns all chunks of a state.
func pack(t testing.TB, state []byte, chunkBytes int) (chunks [][]byte) {
	t.Helper()
	p, r, total := newCompressor(chunkBytes), bytes.NewReader(state), 0
	for {
		data, n, err := p.next(r)
		if err != nil && err != io.EOF {
			t.Fatal(err)
		}
		if total += n; n > maxContentBytes {
			t.Fatalf("chunk %d stands for %d bytes", len(chunks), n)
		}
		if chunks = append(chunks, data); err == io.EOF {
			if total != len(state) {
				t.Fatalf("the chunks stand for %d bytes of %d", total, len(state))
			}
			return chunks
		}
	}
}

// The simulator's runs are compared between platforms, and the sizes of messages have a part in
// them. Another version of the encoder may make something else: then the sum here is another. It has
// to be the same with GOOS=wasip1, GOOS=js, GOARCH=386 and GOARCH=arm64, and with the tag noasm.
func TestPacker_SameOnEveryPlatform(t *testing.T) {
	const want = "4b5181dbc51ccb08"
	sum := sha256.New()
	for _, chunkBytes := range []int{100, 5 << 10, 256 << 10} {
		for _, data := range pack(t, objects(min(1000*chunkBytes, 3<<20)), chunkBytes) {
			fmt.Fprintln(sum, len(data))
			sum.Write(data)
		}
	}
	if got := fmt.Sprintf("%x", sum.Sum(nil)[:8]); got != want {
		t.Errorf("the encoder makes something else than it did: %s, not %s", got, want)
	}
}

func TestPacker_ChunksAreFullAndNoLarger(t *testing.T) {
	for _, chunkBytes := range []int{300, 5 << 10, 256 << 10} {
		for _, n := range []int{0, 1, chunkBytes, 8 * chunkBytes, 20*chunkBytes + 1} {
			state, content := objects(n), []byte(nil)
			chunks, u := pack(t, state, chunkBytes), newDecompressor()
			for i, data := range chunks {
				if len(data) > chunkBytes || i < len(chunks)-1 && len(data) < chunkBytes/2 {
					t.Errorf("chunk %d of %d has %d bytes, of %d", i, len(chunks), len(data), chunkBytes)
				}
				plain, err := u.decompress(data)
				if err != nil {
					t.Fatal(err)
				}
				content = append(content, plain...)
			}
			if !bytes.Equal(content, state) {
				t.Errorf("%d bytes in chunks of %d: another state comes out", n, chunkBytes)
			}
		}
	}
	// A chunk of zeroes would stand for gigabytes.
	if chunks := pack(t, make([]byte, 3*maxContentBytes), 256<<10); len(chunks) < 3 {
		t.Errorf("%d chunks", len(chunks))
	}
}

// frame returns one frame of so many zeroes, which takes hardly any bytes.
func frame(t testing.TB, n int) []byte {
	t.Helper()
	var b bytes.Buffer
	e, err := zstd.NewWriter(&b, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(maxContentBytes))
	if err != nil {
		t.Fatal(err)
	}
	zeroes := make([]byte, 1<<20)
	for ; n > 0; n -= len(zeroes) {
		if _, err := e.Write(zeroes[:min(n, len(zeroes))]); err != nil {
			t.Fatal(err)
		}
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestUnpacker_RefusesWhatIsDamaged(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	u := newDecompressor()
	refused := func(what string, data []byte) {
		t.Helper()
		if _, err := u.decompress(data); !errors.Is(err, errDamaged) {
			t.Errorf("%s: %v", what, err)
		}
	}
	good := pack(t, objects(4000), 8<<10)[0]
	for n := range good {
		refused(fmt.Sprintf("cut off after %d bytes", n), good[:n])
		bad := slices.Clone(good)
		bad[n] ^= 1 << (n % 8)
		if plain, err := u.decompress(bad); err == nil && !bytes.Equal(plain, objects(4000)) {
			t.Errorf("a wrong byte at %d makes another state", n)
		}
	}
	if _, err := u.decompress(frame(t, maxContentBytes)); err != nil {
		t.Errorf("as much as there may be: %v", err)
	}
	refused("a little too much", frame(t, maxContentBytes+1))
	refused("two frames that are too much together", append(frame(t, maxContentBytes), frame(t, 1)...))
	endless := frame(t, 1<<30)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	refused("a gigabyte", endless)
	if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > 4*maxContentBytes {
		t.Errorf("%d bytes of memory are taken for it", after.TotalAlloc-before.TotalAlloc)
	}
}

// A damaged stream is the leader's fault, or that of the way here: the follower goes on, and takes
// the next one.
func TestTransfer_ADamagedStreamIsRefused(t *testing.T) {
	markReceiveDamaged.Expect(t)
	w := newPair(t, 1)
	m := state(t, 7, 300)
	w.leader.compress = true
	damaged := 0
	w.seen = func(from port.MemberID, payload []byte) {
		if c, err := decodeChunk(payload); from == leaderID && err == nil && c.sequence == 5 && damaged == 0 {
			damaged++
			payload[len(payload)-1]++
		}
	}
	w.leader.start(m, 3)
	w.run(time.Second)
	if !slices.Equal(w.leader.ends, []bool{false}) || w.follower.failed != nil || damaged != 1 {
		t.Fatalf("the leader heard %v, the follower failed: %v", w.leader.ends, w.follower.failed)
	}
	if len(w.warnings) != 1 || !strings.Contains(w.warnings[0], "damaged") {
		t.Errorf("it is logged as %q", w.warnings)
	}
	w.leader.arrives(m)
	if !slices.Equal(w.leader.ends, []bool{false, true}) || len(w.follower.arrived) != 1 {
		t.Errorf("the leader heard %v, %d arrived", w.leader.ends, len(w.follower.arrived))
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add(pack(f, objects(500), 1000)[0])
	f.Add(frame(f, maxContentBytes+1))
	u := newDecompressor()
	f.Fuzz(func(t *testing.T, data []byte) {
		if plain, err := u.decompress(data); len(plain) > maxContentBytes || err != nil && !errors.Is(err, errDamaged) {
			t.Fatalf("%d bytes, error %v", len(plain), err)
		}
	})
}

// smallForms is a state with one disk read per 200 bytes.
type smallForms struct {
	io.ReadCloser
	bytes int
}

func (s *smallForms) Read(b []byte) (int, error) {
	n, err := s.ReadCloser.Read(b)
	s.bytes += n
	return n, err
}

func (s *smallForms) DiskReads() int { return s.bytes / 200 }
func (*smallForms) Permille() int    { return 0 }

// A window of stored forms takes thousands of disk reads, and outlasts the timeouts on a slow disk.
func TestSource_BoundsTheDiskReadsOfAJob(t *testing.T) {
	options := SenderOptions{ChunkBytes: 256 << 10, Window: 16}
	for name, content := range map[string]io.Reader{
		"dense":        rand.NewChaCha8([32]byte{}),
		"compressible": bytes.NewReader(make([]byte, 4<<20)),
		"fast link":    bytes.NewReader(make([]byte, 4<<20)),
	} {
		state := &smallForms{ReadCloser: io.NopCloser(content)}
		s := newSource(Snapshot{State: state, Compress: true, Stored: true}, options)
		for job := range 2 * passedChunks {
			before := state.DiskReads()
			err := s.read(options.Window, name == "fast link").err
			reads := state.DiskReads() - before
			if err != nil || reads < maxJobReads.Get() || reads > 2*maxJobReads.Get() {
				t.Fatalf("%s: job %d has %d reads, and error %v", name, job, reads, err)
			}
		}
	}
}
