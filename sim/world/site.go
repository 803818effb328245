package world

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Site is a place in a member's code that uses a disk, as far as the disk can tell. Errors are
// injected by site, so that a rare operation fails as often as a WAL write.
type Site struct {
	// Lane is the index of the lane whose job runs, or NoLane.
	Lane int
	// Op is "create", "open", "list", "read", "write", "sync", "syncdir", "rename" or "remove".
	Op string
	// File is the kind of file: its name with a star for the number. It is empty for a directory.
	File string
}

// NoLane is the Site.Lane of a start, and of a client's call.
const NoLane = -1

// siteError is an error that a simulated disk has returned.
type siteError struct {
	site Site
	error
}

func (e *siteError) Unwrap() error { return e.error }

// Is answers SiteOf. Some wrappers hide their cause from errors.As, but not from errors.Is.
func (e *siteError) Is(target error) bool {
	query, ok := target.(*siteError)
	if ok {
		query.site = e.site
	}
	return ok
}

// SiteOf returns the site of the injected error that err wraps, if any.
func SiteOf(err error) (site Site, injected bool) {
	var query siteError
	injected = errors.Is(err, &query)
	return query.site, injected
}

var fileNumber = regexp.MustCompile(`[0-9a-f]{8,}(-[0-9a-f]{8,})*`)

func (d *Disk) site(op, name string) Site {
	s := Site{Lane: NoLane, Op: op, File: fileNumber.ReplaceAllLiteralString(name, "*")}
	if l := d.host.working; l != nil {
		s.Lane = l.index
	}
	return s
}

// fail counts and returns an injected error.
func (d *Disk) fail(op, name string, err error) error {
	d.injectedErrors++
	return &siteError{d.site(op, name), fmt.Errorf("%s: %w", strings.TrimSpace(op+" "+name), err)}
}

// failAtSite returns the error that FailSite injects into an operation, if any.
func (d *Disk) failAtSite(op, name string) error {
	if d.FailSite == nil || d.host.working == nil || !d.FailSite(d.site(op, name)) {
		return nil
	}
	if op == "read" || op == "open" {
		d.failedReads = append(d.failedReads, name)
		d.host.failedReads++
	}
	return d.fail(op, name, errIO)
}

// ReadFailed reports whether FailSite has kept the running process from reading a file whose name
// has the prefix.
func (d *Disk) ReadFailed(prefix string) bool {
	return slices.ContainsFunc(d.failedReads, func(n string) bool {
		return strings.HasPrefix(n, prefix)
	})
}

// FailedReads counts the reads of the host's lanes that have met a defect or an I/O error.
func (h *Host) FailedReads() uint64 { return h.failedReads }

// OpenFiles returns the names under which the running process has opened files that it has not
// closed. deleted has those among them that no longer exist.
func (d *Disk) OpenFiles() (all, deleted []string) {
	for _, h := range d.handles {
		all = append(all, h.name)
		if !d.holds(h.ino) {
			deleted = append(deleted, h.name)
		}
	}
	return all, deleted
}

func (d *Disk) holds(ino *inode) bool {
	for _, e := range d.names {
		if e.ino == ino {
			return true
		}
	}
	return false
}

// open returns a new handle.
func (d *Disk) open(name string, ino *inode) *handle {
	h := &handle{disk: d, epoch: d.host.epoch, name: name, ino: ino}
	if d.host.up {
		d.handles = append(d.handles, h)
	}
	return h
}
