package core

import (
	"github.com/detcd/detcd/node/port"
)

// Logger returns the server log.
func (e *Env) Logger() port.Logger { return e.logger }

// Log writes a message with key-value pairs to the server log.
func (e *Env) Log(level port.Level, msg string, kv ...any) { e.logger.Log(level, msg, kv...) }

// IsPowerOfTwo reports whether n is a power of two. Components use it to log a recurring condition
// with exponential backoff.
func IsPowerOfTwo(n int) bool { return n > 0 && n&(n-1) == 0 }
