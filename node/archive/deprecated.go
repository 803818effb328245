package archive

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// Prune prunes by age alone.
//
// Deprecated: Use [Retention.Prune], which can guard against wrong clocks and corrupt backups.
func Prune(b port.Bucket, history string, now time.Time, retention time.Duration,
	limit int) (removed int, err error) {
	return Retention{Period: retention}.Prune(b, history, now, limit)
}

// HasLogAfter reports whether a log segment of a backup series ends after an entry. It costs one
// request.
//
// Deprecated: Use [ListObjects].
func HasLogAfter(b port.Bucket, history string, index uint64) (found bool, err error) {
	err = forEachObject(b, history, Log, index+1, func(Object) bool {
		found = true
		return false
	})
	return found, err
}
