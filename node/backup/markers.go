package backup

import (
	"slices"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
)

// putMarker uploads a marker on the log lane, which must be idle.
func (s *Uploader) putMarker(m archive.Marker, done func(error)) {
	m.UnixMs = s.ports.unixMs()
	bucket := s.ports.Backup.Bucket
	var err error
	s.busy = true
	s.ports.Backup.LogLane.Run(func() { err = m.Put(bucket) }, func() {
		s.busy = false
		done(err)
	})
}

// earlierStateCount is how many entries before its term a leader compares with a clean stop. Only
// elections and the announcements of members usually lie between the two.
const earlierStateCount = 64

// rememberEarlierStates runs at the start of a term, as a busy member soon forgets state hashes.
func (s *Uploader) rememberEarlierStates() {
	start := s.log.LastTermStart()
	s.owner.earlierStates = make([]uint64, 0, earlierStateCount)
	for index := start - min(start, earlierStateCount); index < start; index++ {
		if hash, known := s.stateHashAt(index); known {
			s.owner.earlierStates = append(s.owner.earlierStates, archive.CloseID(index, hash))
		}
	}
}

// closeLookup is the search for the clean stop from which a successor's cluster has restarted.
type closeLookup struct {
	// until is when the origin is uploaded without a result, as no upload may depend on a listing.
	until port.Instant
	// id is the archive.Marker.CloseID of the stop, or 0.
	id      uint64
	started bool
}

// awaitsClose advances the lookup, and reports whether the origin must still wait for it.
func (s *Uploader) awaitsClose(r *run, predecessor string, now port.Instant) bool {
	if r.lookup == nil {
		r.lookup = &closeLookup{until: now.Add(listingHeadStart(s.env))}
	}
	lookup := r.lookup
	if s.flush != nil || now >= lookup.until {
		return false
	}
	if lookup.started || s.listing {
		return true
	}
	bucket, history := s.ports.Backup.Bucket, r.history
	var id uint64
	lookup.started = true
	s.listing = true
	s.ports.listLane().Run(func() {
		id, _ = archive.ReadCloseID(bucket, history, predecessor) // the audit reports failures
	}, func() {
		s.listing = false
		lookup.until = now
		if slices.Contains(s.owner.earlierStates, id) {
			lookup.id = id
		}
	})
	return true
}

// uploadOrigin names the predecessor in the bucket. It precedes all other uploads of a series, as
// those continue the predecessor's objects.
func (s *Uploader) uploadOrigin(r *run, now port.Instant) {
	origin := s.env.Machine().BackupProgress().Origin
	if s.awaitsClose(r, origin.Series, now) {
		return
	}
	r.uploadAt = now.Add(s.env.Config().Limits.UploadInterval)
	s.putMarker(archive.Marker{History: r.history, Index: origin.Reached, Follows: origin.Series,
		Inherited: origin.Inherited, CloseID: r.lookup.id}, func(err error) {
		r.lookup = nil // a retry lists again, as the bucket may have been away
		r.report(s.env, taskLog, err)
		if err == nil {
			r.needsOrigin = false
			r.uploadAt = now
		}
	})
}

// closeSeries ends a final upload that has left no write behind. The marker tells a restore that
// the series' successor is no clone of a running cluster. Any later upload reopens the series.
func (s *Uploader) closeSeries(f *flush) {
	state := s.env.Machine().BackupProgress()
	if state.Place == 0 {
		s.endFlush()
		return
	}
	if s.busy {
		return
	}
	applied, _ := s.env.Machine().Applied()
	id := archive.CloseID(applied, s.env.Machine().StateHash())
	s.putMarker(archive.Marker{History: state.History, Index: applied, CloseID: id}, func(err error) {
		switch {
		case s.flush != f:
		case err != nil:
			s.failFlush(err.Error())
		default:
			s.endFlush()
		}
	})
}
