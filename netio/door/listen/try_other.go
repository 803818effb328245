//go:build !unix

package listen

const canTryWrite = false

func tryWrite(int, []byte) (int, error) { panic("listen: there is no such thing here") }
