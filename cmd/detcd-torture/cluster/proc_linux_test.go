package cluster

import (
	"net"
	"testing"
)

// Without it a cut would spare what the member sends. Both members dial the same port, so only the
// socket tells them apart.
func TestDialerOf_FindsTheMember(t *testing.T) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	c, _ := newFakes(t, "dial", l.Addr().String())
	for _, m := range c.Members {
		check(t, m.Start())
		conn := must(l.Accept())
		defer conn.Close()
		// The system's list of sockets may skip one while other programs change it.
		eventually(t, m.Name+" is found", func() bool { return dialerOf(conn, c.Members) == m })
		if now, _ := m.Memory(); now <= 0 {
			t.Errorf("%s takes no memory, so no limit could fail", m.Name)
		}
	}
	defer must(net.Dial("tcp", l.Addr().String())).Close()
	conn := must(l.Accept())
	defer conn.Close()
	if m := dialerOf(conn, c.Members); m != nil {
		t.Errorf("the test's own connection is taken for %s's", m.Name)
	}
}
