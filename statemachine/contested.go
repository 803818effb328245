package statemachine

import (
	"bytes"
	"cmp"
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
)

// A key that is written often would have changed again each time that a request comes with new
// findings. So the keys of a request that is put off are contested for a while: the state keeps a
// copy of each value that is put there. The next findings cover all that is older, and the copies all
// that is newer. Nobody who writes has to wait.

// contest is a contested range, or one contested key.
type contest struct {
	key, end string // as in a request
	until    int64  // the revision after which it is over
	// main and value are of the key's newest version; 0: there is no copy.
	main  int64
	value []byte
}

// Single keys come first, so that the few ranges are found together.
func (c contest) before(o contest) bool {
	return cmp.Or(cmp.Compare(c.end, o.end), cmp.Compare(c.key, o.key)) < 0
}

func (c contest) append(b []byte) []byte {
	b = binary.AppendVarint(appendString(appendString(b, c.key), c.end), c.until)
	return appendString(binary.AppendVarint(b, c.main), c.value)
}

func (d *decoder) contest() contest {
	return contest{d.string(), d.string(), d.varint(), d.varint(), bytes.Clone(d.bytes())}
}

// These decide what an entry does, so they are the same on all members: no options.
const (
	// contestedBytesMost bounds the weight of all contests, but for the last one that was let in.
	contestedBytesMost = 8 << 20
	// keyWeight and rangeWeight bound how many there are. Each put looks at all ranges.
	keyWeight, rangeWeight = 256, 16 << 10
	// A contest lasts contestLags times as many revisions as the request's way has taken, within
	// these bounds. So a next try that is slower gets more time.
	contestLags, contestLeast, contestMost = 4, 64, 1 << 20
)

func (c contest) weight() int {
	if c.end != "" {
		return rangeWeight + len(c.key) + len(c.end)
	}
	return keyWeight + len(c.key) + len(c.value)
}

var markContestOver = mark.New("a key is contested no more")

// endContests ends those that are over, and weighs the others. Each batch begins with it.
func (m *Machine) endContests() {
	m.contestedBytes = 0
	if m.contested.len() == 0 {
		return
	}
	for _, c := range m.contested.list() {
		if c.until < m.rev {
			markContestOver.Hit()
			m.contested.remove(c)
		} else {
			m.contestedBytes += c.weight()
		}
	}
}

var markContestsFull = mark.Rare("there is no room for one more contested key, or its value")

// setContest puts a contest in the place of the former one. Where there is no room, those that are
// there go first: if they drove each other out, none might last for a whole try.
func (m *Machine) setContest(c contest) {
	old, was := m.contested.get(c)
	if was {
		m.contestedBytes -= old.weight()
	}
	if m.contestedBytes >= contestedBytesMost {
		markContestsFull.Hit()
		if c.main, c.value = 0, nil; !was {
			return
		}
	}
	c.until = max(c.until, old.until)
	m.contested.put(c)
	m.contestedBytes += c.weight()
}

var markPutOff = mark.New("a request is put off, as a long value has changed since it was read")

// putOff has the keys be contested that a request depends on.
func (m *Machine) putOff(r *pb.InternalRaftRequest, f *findings) {
	markPutOff.Hit()
	until := m.rev + min(contestLeast+contestLags*max(0, m.rev-f.revision), contestMost)
	dependencies(r, func(d dependency) {
		if d.onLong(f.long) {
			c := contest{key: string(d.key), end: string(d.end)}
			if old, ok := m.contested.get(c); ok {
				c = old
			}
			c.until = until
			m.setContest(c)
		}
	})
}

// copyIfContested is told of each put, and with main 0 of each deletion.
func (m *Machine) copyIfContested(key, value []byte, main int64) {
	if m.contested.len() == 0 {
		return
	}
	c, is := m.contested.get(contest{key: string(key)})
	m.contested.from(contest{end: "\x00"}, func(r contest) bool {
		if main != 0 && r.key <= string(key) && (r.end == "\x00" || string(key) < r.end) {
			c.until, is = max(c.until, r.until), true
		}
		return true
	})
	if is {
		m.setContest(contest{key: string(key), until: c.until, main: main, value: bytes.Clone(value)})
	}
}
