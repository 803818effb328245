package store

// Piece says where a key-value lies in the files of values. The zero Piece is nowhere.
type Piece struct {
	File   uint32 // its number, from 1
	Bytes  uint32 // that the piece takes there
	Offset int64
}

// ValueFiles are where large key-values lie that are not in memory. Any goroutine may call them,
// and waits for the disk.
type ValueFiles interface {
	// ReadPiece returns an encoded mvccpb.KeyValue of size bytes, in memory that is the caller's. A
	// piece may hold no more than the difference from another key-value. Then base is called, which
	// returns that one.
	ReadPiece(p Piece, size int, base func() ([]byte, error)) ([]byte, error)
}
