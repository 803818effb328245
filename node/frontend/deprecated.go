package frontend

// Retain does nothing.
//
// Deprecated: A request never shares memory with the bytes given to Conn.Receive.
func (s *Stream) Retain() {}
