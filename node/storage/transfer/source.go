package transfer

import (
	"io"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
)

// source reads a state as the chunks of one stream. It blocks, and belongs to the lane during a
// read.
type source struct {
	state      State
	compressor *compressor // nil for an uncompressed stream
	// chunkBytes is the size of a chunk's data. readBytes roughly bounds the state read per job, as
	// the lane is shared.
	chunkBytes, readBytes int
	// mayPass allows uncompressed chunks in a compressed stream. passing counts those still to
	// come.
	mayPass bool
	passing int
	// readLimit is the count of disk reads that ends a job.
	readLimit int
}

// maxJobReads keeps a job on a slow disk within the follower's timeout.
var maxJobReads = mark.NewThreshold("transfer.maxJobReads", 8, 256)

func (s *source) hasReadsLeft() bool { return s.state.DiskReads() < s.readLimit }

// After a chunk that compression has not shrunk by 1/minSavingDivisor, passedChunks are sent as
// they are. Stored forms are mostly compressed or encrypted already.
const minSavingDivisor, passedChunks = 16, 15

// Compression takes more CPU time than the rest of a transfer, so it is for slow links only. A link
// counts as fast for the first graceMilliseconds, and then while it averages fastBytesPerSecond.
const fastBytesPerSecond = 32 << 20

var graceMilliseconds = mark.NewThreshold("transfer.graceMilliseconds", 1, 1000)

// isFast judges a link by the bytes that it has delivered since the transfer began.
func isFast(delivered int64, elapsed time.Duration) bool {
	late := elapsed.Milliseconds() - int64(graceMilliseconds.Get())
	return delivered >= late*(fastBytesPerSecond/1000)
}

// readResult holds the data of consecutive chunks. last is set if they end the state. The data is
// invalid after an error.
type readResult struct {
	data     [][]byte
	last     bool
	err      error
	permille int // of the state so far
}

func newSource(snapshot Snapshot, o SenderOptions) *source {
	s := &source{state: snapshot.State, chunkBytes: o.ChunkBytes, readBytes: o.Window * o.ChunkBytes}
	if snapshot.Compress {
		s.compressor = newCompressor(o.ChunkBytes)
		s.compressor.mayRead = s.hasReadsLeft
		s.mayPass = snapshot.Stored && o.ChunkBytes > uncompressedHeaderBytes
	}
	return s
}

// read returns the data of 1 to maxChunks chunks. For a fast link it skips compression, if the
// stream allows that.
func (s *source) read(maxChunks int, fastLink bool) (result readResult) {
	if fastLink && s.mayPass {
		s.passing = max(s.passing, maxChunks)
	}
	s.readLimit = s.state.DiskReads() + maxJobReads.Get()
	for bytesRead := 0; len(result.data) < maxChunks && bytesRead < s.readBytes && !result.last; {
		data, n, err := s.next()
		if err != nil && err != io.EOF {
			return readResult{err: err}
		}
		result.data = append(result.data, data)
		result.last = err == io.EOF
		bytesRead += n
		if !s.hasReadsLeft() {
			break
		}
	}
	result.permille = s.state.Permille()
	return result
}

// next returns the next chunk's data and its uncompressed size.
func (s *source) next() (data []byte, n int, err error) {
	if s.compressor != nil && s.passing == 0 {
		data, n, err = s.compressor.next(s.state)
		if s.mayPass && len(data) > n-n/minSavingDivisor {
			s.passing = passedChunks
		}
		return data, n, err
	}
	data = make([]byte, s.chunkBytes)
	if s.passing > 0 {
		s.passing--
		n, err = s.fillWithinReads(data[uncompressedHeaderBytes:])
		return sealUncompressed(data[:uncompressedHeaderBytes+n]), n, err
	}
	n, err = fill(s.state, data)
	return data[:n], n, err
}

// fillWithinReads is like fill, but ends early once the job has used up its disk reads. It checks
// them as often as the compressor does.
func (s *source) fillWithinReads(b []byte) (n int, err error) {
	for step := range slices.Chunk(b, len(s.compressor.raw)) {
		var k int
		k, err = fill(s.state, step)
		n += k
		if err != nil || !s.hasReadsLeft() {
			break
		}
	}
	return n, err
}

// maxEmptyReads is the number of consecutive empty reads without an error after which fill fails.
const maxEmptyReads = 100

// fill reads until b is full or the reader fails, and returns the reader's error unchanged.
// (io.ReadFull turns an early io.EOF into io.ErrUnexpectedEOF. A reader of a truncated file may
// return the same, which is not a valid end.)
func fill(r io.Reader, b []byte) (n int, err error) {
	for emptyReads := 0; n < len(b) && err == nil; {
		var k int
		k, err = r.Read(b[n:])
		n += k
		if k > 0 {
			emptyReads = 0
			continue
		}
		emptyReads++
		if emptyReads == maxEmptyReads && err == nil {
			err = io.ErrNoProgress
		}
	}
	return n, err
}
