package core

import "github.com/detcd/detcd/node/port"

// Logger returns the server log.
func (c *Env) Logger() port.Logger { return c.logger }

func (c *Env) Log(level port.Level, msg string, kv ...any) { c.logger.Log(level, msg, kv...) }

func IsPowerOfTwo(n int) bool { return n > 0 && n&(n-1) == 0 }
