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
