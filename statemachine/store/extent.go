package store

// Extent is the extent of a key-value in a value file. The zero Piece means none.
type Extent struct {
	File   uint32 // the file's number, from 1
	Bytes  uint32 // the stored size
	Offset int64
}

// ValueFiles hold the key-values that are not in memory. Any goroutine may read them. Reads wait
// for the disk.
type ValueFiles interface {
	// ReadExtent returns an encoded mvccpb.KeyValue of size bytes, which the caller owns. If the
	// piece is a delta, it calls base for the key-value to apply it to.
	ReadExtent(p Extent, size int, base func() ([]byte, error)) ([]byte, error)
	// ReadPacked is like ReadExtent, but verifies and returns a compressed piece as it is stored.
	// Only such a result is shorter than size.
	ReadPacked(p Extent, size int, base func() ([]byte, error)) ([]byte, error)
	// Unpack appends the decompressed key-value, of size bytes. It reads no file.
	Unpack(to, packed []byte, size int) ([]byte, error)
}
