// Package recovery declares names that both node/offline and, as deprecated aliases, node export.
// Package node cannot import node/offline.
package recovery

import (
	"errors"
	"fmt"
	"time"
)

// Package offline documents these errors.
var (
	ErrNoMoment    = errors.New("node: this member's data does not cover that point in time")
	ErrNotAlone    = errors.New("node: cannot force a new cluster from this member")
	ErrNothingLeft = errors.New("node: there is nothing to recover: no entry was ever written")
)

// Moment is a point in time, given by the field that is not zero.
type Moment struct {
	Revision int64
	Time     time.Time // to the second
	Index    uint64    // of the log's last entry
}

func (m Moment) String() string {
	switch {
	case m.Revision != 0:
		return fmt.Sprintf("revision %d", m.Revision)
	case !m.Time.IsZero():
		return m.Time.Format(time.RFC3339)
	}
	return fmt.Sprintf("entry %d", m.Index)
}
