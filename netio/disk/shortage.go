package disk

import "time"

const fdRetryInterval = 10 * time.Millisecond

// fdWaitTimeout is how long to wait for a descriptor. Only tests change it.
var fdWaitTimeout = 10 * time.Second

// retryOnFDExhaustion tries something that needs a descriptor, and waits while there is none left. That is no fault of the disk, and there may be one again in
// a moment. Trying again is safe: without a descriptor nothing was done to the disk.
func (d *FileDisk) retryOnFDExhaustion(path string, op func() error) error {
	start := time.Now()
	for notified := false; ; notified = true {
		err := op()
		if err == nil || !isFDExhausted(err) || time.Since(start) > fdWaitTimeout {
			return err
		}
		if !notified && d.observeShortage != nil {
			d.observeShortage(path, err)
		}
		time.Sleep(fdRetryInterval)
	}
}

// openWithRetry is patiently for a function that returns something.
func openWithRetry[T any](d *FileDisk, path string, open func() (T, error)) (opened T, err error) {
	err = d.retryOnFDExhaustion(path, func() (err error) {
		opened, err = open()
		return err
	})
	return opened, err
}
