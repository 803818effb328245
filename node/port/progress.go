package port

// Progress is the state of sending a response to a client.
type Progress uint8

const (
	// Sent means that the whole response is sent.
	Sent Progress = iota
	// Moving means that more remains, and can be sent.
	Moving
	// Stalled means that the client is not reading.
	Stalled
)
