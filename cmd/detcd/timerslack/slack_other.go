//go:build !linux

package timerslack

// Allow does nothing: only Linux has a timer slack.
func Allow() {}
