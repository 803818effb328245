package call

// Wait pairs a call's need with the receiver of its result. It lets a server submit many calls at
// once, without a goroutine for each.
type Wait struct {
	Need Need
	// For is notified once: on the event loop, or at once if the member has stopped.
	For Waiter
}

// Waiter receives the result of a Wait. It must not block.
type Waiter interface{ Resumed(Result) }
