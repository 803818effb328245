package main

import (
	"cmp"
	"io"
)

const (
	// defaultMaxRequestBytes is the client's limit without --max-request-bytes.
	defaultMaxRequestBytes = 2 << 20
	// stdinBytesPerRequestByte allows for a transaction that spells each byte as \xNN.
	stdinBytesPerRequestByte = 4

	stdinLimitHelp = "Stdin may have up to four times --max-request-bytes: 8 MiB by default."
)

// requestInput returns stdin for a command that reads one request from it. Input that is too long
// for any request fails at once, instead of filling the memory. Call setup first.
func (a *app) requestInput() io.Reader {
	requestBytes := cmp.Or(max(a.global.maxRequestBytes, 0), defaultMaxRequestBytes)
	return &boundedReader{in: a.stdin, limit: stdinBytesPerRequestByte * int64(requestBytes)}
}

// boundedReader fails past its limit, where io.LimitReader would pass off a part as the whole.
type boundedReader struct {
	in          io.Reader
	limit, read int64
}

func (r *boundedReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	r.read += int64(n)
	if r.read > r.limit {
		return 0, fail(exitInvalidInput, "the input is longer than %d bytes: send less, or raise "+
			"--max-request-bytes here and on the server", r.limit)
	}
	return n, err
}
