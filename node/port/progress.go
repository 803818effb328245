package port

// Progress is how far an answer has come on its way to a client.
type Progress uint8

const (
	// Sent: all of it is on its way.
	Sent Progress = iota
	// Moving: there is more, and room for it.
	Moving
	// Stalled: the client takes no more now.
	Stalled
)
