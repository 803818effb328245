package backup

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// origin is a run's state for the marker that names its series' predecessor. No upload may depend
// on a listing, so the marker may first go without what the lookup finds, and is then repeated.
type origin struct {
	// marker is zero unless the run began before its series had a recorded upload.
	marker archive.Marker
	// due is set until the bucket has that marker. Other uploads wait, as they continue the
	// predecessor's objects.
	due bool
	// tail is the end of the predecessor's last segment that no note records, or zero.
	tail position

	// seeking is set until a lookup has succeeded. lookupAt is the time of the next one.
	seeking  bool
	lookupAt port.Instant
	// provenBy is the deadline for a lookup, or 0 before the first marker is uploaded. A clean stop
	// that is seen later may be that of an original which ran beside this cluster.
	provenBy port.Instant
}

func newOrigin(state statemachine.BackupProgress, unixMs int64) origin {
	if !state.OnlyInherits() {
		return origin{}
	}
	return origin{due: true, seeking: true, marker: archive.Marker{History: state.History,
		Index: state.Origin.Reached, UnixMs: unixMs, Follows: state.Origin.Series,
		Inherited: state.Origin.Inherited}}
}

// unproven reports whether the predecessor may still be in use, and so is not pruned.
func (o *origin) unproven() bool { return o.marker.Follows != "" && o.marker.CloseID == 0 }

func (o *origin) expired(now port.Instant) bool { return o.provenBy != 0 && now >= o.provenBy }

func (o *origin) lookupDue(now port.Instant) bool {
	return o.seeking && now >= o.lookupAt && !o.expired(now)
}

// earlierStateCount is how many entries before its term a leader compares with a clean stop. Only
// elections and the announcements of members usually lie between the two.
const earlierStateCount = 64

// rememberEarlierStates runs at the start of a term, as a busy member soon forgets state hashes.
func (s *Uploader) rememberEarlierStates() {
	if s.owner.earlierStates != nil {
		return
	}
	start := s.log.LastTermStart()
	s.owner.earlierStates = make([]uint64, 0, earlierStateCount)
	for index := start - min(start, earlierStateCount); index < start; index++ {
		if hash, known := s.stateHashAt(index); known {
			s.owner.earlierStates = append(s.owner.earlierStates, archive.CloseID(index, hash))
		}
	}
}

var markLateProof = mark.Staged("a successor finds its predecessor's clean stop after its upload")

// lookUpOrigin lists the clean stop from which the cluster has restarted, and the segments that the
// predecessor has uploaded after its last note. The list lane must be idle.
func (s *Uploader) lookUpOrigin(r *run) {
	s.rememberEarlierStates()
	bucket, states, o := s.ports.Backup.Bucket, s.owner.earlierStates, &r.origin
	asked, start := o.marker, r.start.Index
	// An earlier term may have begun another successor, and stopped before its first note.
	skipped := asked.Index+1 < start
	var found archive.Marker
	var logs []archive.Object
	var err error
	s.listing = true
	s.ports.listLane().Run(func() {
		found, err = archive.FindOrigin(bucket, asked, states, skipped)
		if err == nil {
			logs, err = archive.Alone(found.Follows).List(bucket, archive.Log, asked.Inherited+1,
				func(segment archive.Object) bool { return segment.Index < start })
		}
	}, func() {
		now := s.env.Now()
		s.listing = false
		if s.run != r {
			return
		}
		if o.provenBy == 0 {
			r.uploadAt = min(r.uploadAt, now)
		}
		if err != nil { // the audit reports it
			o.lookupAt = now.Add(s.env.Config().Limits.UploadInterval)
			return
		}
		o.seeking = false
		if o.expired(now) {
			return
		}
		o.tail = s.bridgeIn(r, logs)
		if found != o.marker {
			markLateProof.HitIf(!o.due)
			o.marker = found
			o.due = true
		}
	})
}

// uploadOrigin names the predecessor in the bucket.
func (s *Uploader) uploadOrigin(r *run, now port.Instant) {
	o, sent := &r.origin, r.origin.marker
	r.uploadAt = now.Add(s.env.Config().Limits.UploadInterval)
	s.putMarker(sent, func(err error) {
		r.report(s.env, taskLog, err)
		if err != nil {
			return
		}
		o.due = o.marker != sent
		r.uploadAt = now
		if o.provenBy == 0 {
			o.provenBy = s.env.Now().Add(probeInterval(s.env))
		}
	})
}

var markTailInherited = mark.Staged("a successor inherits its predecessor's unrecorded log segments")

// inheritTail continues after the predecessor's tail, which a restore uses once the marker says so.
func (r *run) inheritTail() {
	markTailInherited.Hit()
	o := &r.origin
	r.sent = o.tail
	o.marker.Inherited = max(o.marker.Inherited, o.tail.Index)
	o.due = true
}
