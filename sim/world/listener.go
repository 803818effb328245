package world

import "fmt"

// Listen has fn told in words of what hosts do with their disks, and of what a loss of power takes from these. It changes nothing, and costs nothing where
// nobody listens.
func (w *World) Listen(fn func(h *Host, text string)) { w.diskListener = fn }

// logf tells who listens. Callers look first whether anybody does.
func (d *Disk) logf(format string, args ...any) {
	d.host.w.diskListener(d.host, fmt.Sprintf(format, args...))
}

func (c dirChange) String() string {
	switch {
	case c.from == "":
		return "creates " + c.to
	case c.to == "":
		return "removes " + c.from
	}
	return "renames " + c.from + " to " + c.to
}

// nameOf is the name that a file has now.
func (d *Disk) nameOf(ino *inode) string {
	for _, e := range d.names {
		if e.ino == ino {
			return e.name
		}
	}
	return "a file without a name"
}
