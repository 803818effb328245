package mvcc

import (
	"errors"

	"github.com/detcd/detcd/statemachine/store"
)

// errCanceled is returned by a read that its Pacer has cancelled.
var errCanceled = errors.New("statemachine: the read was cancelled")

// Poller decides whether a long read continues, and accounts for its memory.
type Poller interface {
	// Continue may suspend the read, and cancels it by returning false.
	Continue() bool
	// Holds reports how much the read's version lists and sort keys take now.
	Holds(bytes int64)
}

// Pacer counts the work of one call's reads, and polls at intervals. Every loop whose length
// depends on the data reports to it. A nil Pacer never cancels, and a Keyspace's reader has none:
// all members must apply an entry in full.
type Pacer struct {
	Poller Poller
	// Interval is the work between two polls, in bytes read.
	Interval int64

	work int64
	kept int64 // see keep
	err  error
}

// visitBytes is the work of visiting or comparing one version, without its value.
const visitBytes = 256

// Err returns an error once the read is cancelled. Its results are then incomplete.
func (p *Pacer) Err() error {
	if p == nil {
		return nil
	}
	return p.err
}

// spend counts work, and reports whether the read continues.
func (p *Pacer) spend(bytes int) bool {
	if p == nil {
		return true
	}
	p.work += int64(bytes)
	return p.work < p.Interval || p.poll()
}

func (p *Pacer) poll() bool {
	if p.err == nil && p.Poller.Continue() {
		p.work = 0
		return true
	}
	p.err = errCanceled
	return false
}

// hold reports the memory of the range that is being collected or sorted.
func (p *Pacer) hold(bytes int) {
	if p != nil {
		p.Poller.Holds(p.kept + int64(bytes))
	}
}

// keep reports memory that a transaction retains while it reads further ranges.
func (p *Pacer) keep(bytes int) {
	if p != nil {
		p.kept += int64(bytes)
		p.hold(0)
	}
}

// spendValue is spend for reading a version's value.
func (p *Pacer) spendValue(v *store.Version) bool { return p.spend(visitBytes + v.Size()) }

// Paced returns a reader whose reads and results report to p.
func (rd *Reader) Paced(p *Pacer) Reader {
	paced := *rd
	paced.pacer = p
	return paced
}

// Err returns an error once the reader is cancelled. Scan then stops early.
func (rd *Reader) Err() error { return rd.pacer.Err() }
