package rpcserver

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/shares"
	"github.com/detcd/detcd/node/rpc"
)

// PieceCodec is a Config.Codec that makes some large messages while they are sent. Such a message
// is never in memory as a whole, and the client reads its beginning while the rest is made.
type PieceCodec interface {
	// InPieces returns the size of a message in bytes, and what makes its next piece. A piece is
	// valid until next is called again. An error ends the call within the message, so no client
	// takes it for whole. Where next is nil, Marshal encodes the message.
	InPieces(m any) (size int, next func() ([]byte, error))
}

var errPieces = status.Error(codes.Internal, "detcd: the pieces of an answer do not fit its size")

// SendsPieces says whether messages of a PieceCodec leave as they are made. Those that are
// compressed don't.
func (s *stream) SendsPieces() bool { return s.compressor == nil }

// sendPieces sends a message of a PieceCodec, as the client takes it.
func (s *stream) sendPieces(size int, next func() ([]byte, error)) error {
	prefix := rpc.Prefix(size, false)
	err := s.sendBytes(unsent{next: prefix[:]})
	for size > 0 && err == nil {
		var piece []byte
		if piece, err = next(); err != nil {
			return err
		}
		if size -= len(piece); size < 0 || len(piece) == 0 {
			return errPieces
		}
		err = s.sendBytes(unsent{next: piece})
	}
	return err
}

// gather puts a message of a PieceCodec together.
func gather(
	ctx context.Context, size int, next func() ([]byte, error), work *shares.Work,
) ([]byte, error) {
	all := make([]byte, 0, size)
	for len(all) < size {
		if !work.Step(ctx.Done()) || ctx.Err() != nil {
			return nil, ctx.Err()
		}
		piece, err := next()
		if err != nil {
			return nil, err
		}
		if all = append(all, piece...); len(all) > size || len(piece) == 0 {
			return nil, errPieces
		}
	}
	return all, nil
}
