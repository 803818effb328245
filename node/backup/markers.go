package backup

import "github.com/detcd/detcd/node/backup/archive"

// putMarker uploads a marker on the log lane, which must be idle.
func (s *Uploader) putMarker(m archive.Marker, done func(error)) {
	bucket := s.ports.Backup.Bucket
	var err error
	s.busy = true
	s.ports.Backup.LogLane.Run(func() { err = m.Put(bucket) }, func() {
		s.busy = false
		done(err)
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
	if r := s.run; r != nil && r.origin.due && f.jobs < maxFlushJobs {
		f.jobs++
		s.uploadOrigin(r, s.env.Now())
		return
	}
	applied, _ := s.env.Machine().Applied()
	stop := archive.Marker{History: state.History, Index: applied, UnixMs: s.ports.unixMs(),
		CloseID: archive.CloseID(applied, s.env.Machine().StateHash())}
	s.putMarker(stop, func(err error) {
		switch {
		case s.flush != f:
		case err != nil:
			s.failFlush(err.Error())
		default:
			s.endFlush()
		}
	})
}
