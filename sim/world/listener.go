package world

import "fmt"

// Listen makes fn receive a description of each disk operation, and of directory changes that a
// power loss undoes. It does not affect the run.
func (w *World) Listen(fn func(h *Host, text string)) { w.diskListener = fn }

// logf calls the disk listener. Callers first check that there is one.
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

// nameOf returns a file's current name.
func (d *Disk) nameOf(ino *inode) string {
	for _, e := range d.names {
		if e.ino == ino {
			return e.name
		}
	}
	return "an unlinked file"
}
