// Package decode says what a stored value holds, for the command line and for the page. It turns
// Kubernetes' protobuf into the JSON that Kubernetes would give, knows secrets and encrypted
// values, and tells by field what differs between two objects.
//
// Values come from anybody. So no value makes it panic, and what one costs in time, memory and
// stack is bounded. It leaves to others to escape and to cut what they show.
//
// It links none of Kubernetes' code: the module in the folder kinds makes types.txt of Kubernetes'
// types, and tests this package against them.
//
// Concurrency: all functions may be called from any goroutine.
package decode
