package port

// EncodingNetwork is a Network that lends buffers for messages, and reuses them.
type EncodingNetwork interface {
	// SendEncoded is Send for the message that encode appends to an empty buffer with a capacity of
	// size. It calls encode at most once, before it returns. encode must neither keep the buffer
	// nor call the network.
	SendEncoded(to MemberID, class Class, size int, encode func([]byte) []byte)
}

// SendEncoded is EncodingNetwork.SendEncoded for any Network.
func SendEncoded(n Network, to MemberID, class Class, size int, encode func([]byte) []byte) {
	if e, ok := n.(EncodingNetwork); ok {
		e.SendEncoded(to, class, size, encode)
		return
	}
	n.Send(to, class, encode(make([]byte, 0, size)))
}
