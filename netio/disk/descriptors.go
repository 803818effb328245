package disk

import "time"

const fdRetryInterval = 10 * time.Millisecond

// fdWaitTimeout is how long to wait for a descriptor. Only tests change it.
var fdWaitTimeout = 10 * time.Second

// retryOnFDExhaustion runs op, and retries while no file descriptor is free. That is usually brief,
// and not a disk failure. Retrying is safe: without a descriptor, op did nothing to the disk.
func (d *FileDisk) retryOnFDExhaustion(path string, op func() error) error {
	start := time.Now()
	for notified := false; ; notified = true {
		err := op()
		if err == nil || !isFDExhausted(err) || time.Since(start) > fdWaitTimeout {
			return err
		}
		if !notified && d.onWait != nil {
			d.onWait(path, err)
		}
		time.Sleep(fdRetryInterval)
	}
}

// openWithRetry is retryOnFDExhaustion for a function with a result.
func openWithRetry[T any](d *FileDisk, path string, open func() (T, error)) (opened T, err error) {
	err = d.retryOnFDExhaustion(path, func() (err error) {
		opened, err = open()
		return err
	})
	return opened, err
}
