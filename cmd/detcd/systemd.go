package main

import "net"

// notifySystemd reports readiness to systemd, for units of Type=notify (see sd_notify(3)). It does
// nothing if socket is empty.
func notifySystemd(socket string) error {
	if socket == "" {
		return nil
	}
	// Like systemd, Go treats a leading @ as an abstract socket.
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Write([]byte("READY=1"))
	return err
}
