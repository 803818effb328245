package processtest

import "time"

// Poll calls done at an interval until it returns true, and reports whether it did before the
// timeout. It calls done on the caller's goroutine, so done may fail the test.
func Poll(timeout, interval time.Duration, done func() bool) bool {
	for deadline := time.Now().Add(timeout); !done(); time.Sleep(interval) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// Retry is Poll for an attempt that can explain its failure. It returns the last error.
func Retry(timeout, interval time.Duration, attempt func() error) (err error) {
	Poll(timeout, interval, func() bool {
		err = attempt()
		return err == nil
	})
	return err
}
