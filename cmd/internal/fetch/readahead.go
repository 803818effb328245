package fetch

import "io"

// A large object is read so far ahead. That covers what a restore stores at once.
const (
	chunkBytes  = 256 << 10
	aheadChunks = 32
)

// readAhead downloads, decrypts and decompresses an object beside its consumer.
type readAhead struct {
	filled  chan chunk
	free    chan []byte
	closed  chan struct{}
	current chunk
	offset  int // in current
}

// chunk is a part of an object. Only the last one has an error.
type chunk struct {
	data []byte
	err  error
}

func newReadAhead(body io.ReadCloser) *readAhead {
	r := &readAhead{filled: make(chan chunk, aheadChunks), free: make(chan []byte, aheadChunks+2),
		closed: make(chan struct{})}
	go r.fill(body)
	return r
}

func (r *readAhead) fill(body io.ReadCloser) {
	defer body.Close() // it was only read
	for {
		var c chunk
		select {
		case <-r.closed:
			return
		case c.data = <-r.free:
		default:
			c.data = make([]byte, 0, chunkBytes)
		}
		// io.ReadFull would turn the object's end into an error that means truncation.
		for c.err == nil && len(c.data) < cap(c.data) {
			var n int
			n, c.err = body.Read(c.data[len(c.data):cap(c.data)])
			c.data = c.data[:len(c.data)+n]
		}
		select {
		case <-r.closed:
			return
		case r.filled <- c:
		}
		if c.err != nil {
			return
		}
	}
}

func (r *readAhead) Read(p []byte) (int, error) {
	for r.offset == len(r.current.data) {
		if r.current.err != nil {
			return 0, r.current.err
		}
		if r.current.data != nil {
			r.free <- r.current.data[:0] // it has room for every buffer
		}
		r.current = <-r.filled
		r.offset = 0
	}
	n := copy(p, r.current.data[r.offset:])
	r.offset += n
	return n, nil
}

// Close does not wait for a read in flight, which may be retrying. It must be called only once.
func (r *readAhead) Close() error {
	close(r.closed)
	return nil
}
