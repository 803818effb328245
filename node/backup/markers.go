package backup

import (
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

// uploadOrigin names the predecessor in the bucket. It precedes all other uploads of a series, as
// those continue the predecessor's objects.
func (s *Uploader) uploadOrigin(r *run, now port.Instant) {
	origin := s.env.Machine().BackupProgress().Origin
	r.uploadAt = now.Add(s.env.Config().Limits.UploadInterval)
	s.putMarker(archive.Marker{History: r.history, Index: origin.Reached, Follows: origin.Series,
		Inherited: origin.Inherited}, func(err error) {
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
	s.putMarker(archive.Marker{History: state.History, Index: applied}, func(err error) {
		switch {
		case s.flush != f:
		case err != nil:
			s.failFlush(err.Error())
		default:
			s.endFlush()
		}
	})
}
