package transfer

import "io"

// source reads a state for the chunks of one stream. It blocks, and belongs to the lane while that
// reads.
type source struct {
	state      io.Reader
	compressor *compressor // nil: the chunks hold the state as it is
	// chunkBytes is the size of a chunk's data, and readBytes about how much of the state is read
	// in one piece of work: others wait for the lane, too.
	chunkBytes, readBytes int
}

// readResult are the data of chunks, in their order. The last of them ends the state if last is set.
// After an error nothing of them is of use.
type readResult struct {
	data [][]byte
	last bool
	err  error
}

func newSource(snapshot Snapshot, o SenderOptions) *source {
	s := &source{state: snapshot.State, chunkBytes: o.ChunkBytes, readBytes: o.Window * o.ChunkBytes}
	if snapshot.Compress {
		s.compressor = newCompressor(o.ChunkBytes)
	}
	return s
}

// read returns the data of one chunk at least, and of most chunks at most.
func (s *source) read(maxChunks int) (result readResult) {
	for read := 0; len(result.data) < maxChunks && read < s.readBytes && !result.last; {
		data, n, err := s.next()
		if err != nil && err != io.EOF {
			return readResult{err: err}
		}
		result.data, result.last = append(result.data, data), err == io.EOF
		read += n
	}
	return result
}

// next returns the data of the next chunk, and how much of the state that is.
func (s *source) next() (data []byte, n int, err error) {
	if s.compressor != nil {
		return s.compressor.next(s.state)
	}
	data = make([]byte, s.chunkBytes)
	n, err = fill(s.state, data)
	return data[:n], n, err
}

// maxEmptyReads is after how many reads in a row that yield nothing, not even an error, a state is
// given up.
const maxEmptyReads = 100

// fill reads until b is full, or until there is an error: that of the reader, whatever was read
// before. (io.ReadFull returns io.ErrUnexpectedEOF at an end in the midst of b. A reader whose file
// is cut off may return the same, and that is no end.)
func fill(r io.Reader, b []byte) (n int, err error) {
	for emptyReads := 0; n < len(b) && err == nil; {
		var k int
		k, err = r.Read(b[n:])
		if n += k; k > 0 {
			emptyReads = 0
		} else if emptyReads++; emptyReads == maxEmptyReads && err == nil {
			err = io.ErrNoProgress
		}
	}
	return n, err
}
