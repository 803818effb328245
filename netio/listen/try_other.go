//go:build !unix

package listen

const canTryWrite = false

func tryWrite(int, []byte) (int, error) { panic("listen: non-blocking writes are not supported") }
