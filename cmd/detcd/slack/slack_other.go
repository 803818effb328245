//go:build !linux

package slack

// Allow does nothing: only Linux has a timer slack.
func Allow() {}
