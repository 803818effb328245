package rpcserver

import "github.com/detcd/detcd/node/rpc"

// SmallCodec is a Config.Codec that writes some small messages into memory that it is given. A
// stream that sends very many of them then makes no garbage.
type SmallCodec interface {
	// AppendSmall appends a message to b. False: it is none of them, and Marshal encodes it.
	AppendSmall(b []byte, m any) ([]byte, bool)
}

// sendSmall sends m if it is a message of a SmallCodec.
func (s *stream) sendSmall(m any) (taken bool, err error) {
	codec, can := s.conn.server.config.Codec.(SmallCodec)
	if !can || s.compressor != nil {
		return false, nil
	}
	prefix := rpc.Prefix(0, false)
	b, small := codec.AppendSmall(append(s.small[:0], prefix[:]...), m)
	if s.small = b; !small {
		return false, nil
	}
	prefix = rpc.Prefix(len(b)-len(prefix), false)
	copy(b, prefix[:])
	return true, s.sendBytes(unsent{next: b})
}
