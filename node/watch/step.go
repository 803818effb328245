package watch

import (
	"cmp"
	"math"
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine"
)

// Step does a bounded piece of work and returns what is to be sent to the client, in this order. It reads from one view, and releases that
// before it returns, so a client that reads slowly pins nothing; but see Unpin. more says that there is work left: call Step again. If not, there is
// nothing to do until Wake, or until Handle or NotifyProgress has been called.
//
// The list belongs to the caller until the next Step, which uses the list's memory again. The bytes that responses point at are never
// overwritten by a Step. A caller that may rest for long clears the list, so that it keeps no events alive.
func (s *Stream) Step() (out []Response, more bool) {
	step := s.StepWithin(AllWatchers, math.MaxInt)
	return step.Out, step.More
}

// inMemoryBytes is about how much a brief step gathers.
const inMemoryBytes = 64 << 10

// StepBriefly is Step for a caller that can't wait for the disk, and has little time. It leaves
// what takes longer to Step: then there is more.
func (s *Stream) StepBriefly() (out []Response, more bool) {
	step := s.StepWithin(InMemory, math.MaxInt)
	return step.Out, step.More
}

// StepWithin is Step for a part of the work, whose events take no more than so much memory.
func (s *Stream) StepWithin(scope Scope, maxMemory int) Step {
	if s.closed {
		return Step{}
	}
	budget := s.options.ChunkBytes
	if scope == InMemory {
		budget = min(budget, inMemoryBytes)
		maxMemory = min(maxMemory, inMemoryBytes)
	}
	s.Unpin()
	s.memoryLeft = maxMemory
	out, more := s.step(append(s.out[:0], s.controlResponses...), budget, scope)
	s.batch.shrink()
	clear(s.controlResponses)
	s.controlResponses = s.controlResponses[:0]
	s.out = nil
	if cap(out) <= outReuseBase+outReusePerWatcher*len(s.watchers) {
		s.out = out
	}
	step := s.result
	s.result = Step{}
	step.Out, step.More = out, more
	step.Live, step.Behind = s.live.len() > 0, s.behind.len() > 0
	step.Memory = maxMemory - s.memoryLeft
	return step
}

// The list of responses is used again by the next step unless it is longer than so many, and so
// many for each watcher: a burst of changes makes a list that no later step needs.
const (
	outReuseBase       = 16
	outReusePerWatcher = 16
)

// step appends to out.
func (s *Stream) step(out []Response, budget int, scope Scope) (_ []Response, more bool) {
	// This order must be kept: first what the hub has seen, then the marks, then the view. See Interest.markedRev and Hub.Publish.
	s.progress.loadMarkedRevs(s.topics)
	s.takeMarks()
	s.takeResumable()
	if s.live.len()+s.behind.len() == 0 && !s.progress.pending() && !s.authStale.Load() {
		return out, false
	}
	s.authStale.Store(false)
	v := s.port.AcquireView()
	defer v.Release()
	out = s.reauthorize(v, out)
	if s.progress.pending() {
		s.scheduleForProgress(v)
	}
	s.resumeStarved(scope)
	for budget > 0 {
		c := s.nextCohort(scope != AllWatchers)
		if c == nil {
			break
		}
		var cost int
		out, cost = s.runCohort(c, v, budget, scope == InMemory, out)
		budget -= cost
	}
	if s.live.len() == 0 {
		s.backlog = backlog{}
	}
	out, more = s.appendProgress(out, v.Revision())
	more = more || s.live.len()+s.behind.len() > 0
	if !more && s.progress.awaitsHub && s.progress.pending() {
		if more = s.options.Later == nil; !more {
			s.options.Later(s.options.Wake)
		}
	}
	return out, more
}

var markWatchDenied = mark.Rare("a watch ends, as its client may not see those keys any more")

// reauthorize ends the watches whose keys the client may not see by v, from which the events will be taken. Nobody waits for an event to find out.
func (s *Stream) reauthorize(v *statemachine.View, out []Response) []Response {
	auth := authStateOf(v)
	if s.options.May == nil || auth == s.authState {
		return out
	}
	s.authState = auth
	for _, t := range slices.Clone(s.topics) {
		err := s.options.May(v, []byte(t.span.start), t.span.rangeEnd(), false)
		if err == nil {
			continue
		}
		for _, w := range t.watchers() {
			markWatchDenied.Hit()
			s.removeWatcher(w)
			out = append(out, Response{WatchID: w.id, Revision: v.Revision(), Canceled: true, CancelReason: err.Error()})
		}
	}
	return out
}

// watchers are all of a topic, in the order of their ids.
func (t *topic) watchers() (all []*watcher) {
	for _, c := range t.live {
		if c != nil {
			all = append(all, c.watchers...)
		}
	}
	for _, c := range t.behind {
		all = append(all, c.watchers...)
	}
	slices.SortFunc(all, func(a, b *watcher) int { return cmp.Compare(a.id, b.id) })
	return all
}

var markRemovedTopicMarked = mark.New("events come for a watch that its client has just cancelled")

// takeMarks queues the live cohorts of marked topics, in the order in which they were marked.
func (s *Stream) takeMarks() {
	var marked *topic // the stack turned over
	for t := s.ready.Swap(nil); t != nil; {
		next := t.nextReady
		t.nextReady, marked = marked, t
		t = next
	}
	if marked != nil {
		s.backlog.update(s.options.PackEvents)
	}
	for t := marked; t != nil; {
		next := t.nextReady
		t.nextReady = nil
		markRemovedTopicMarked.HitIf(t.removed)
		if !t.removed {
			// From here on the hub may push the topic again.
			if first, last, ok := t.interest.takeRange(); ok {
				for _, c := range t.live {
					s.schedule(c, first, last)
				}
			}
		}
		t = next
	}
}

// schedule has a live cohort look at the revisions from first to last. If the cohort rests, nothing before first concerns it.
func (s *Stream) schedule(c *cohort, first, last int64) {
	switch {
	case c == nil:
	case c.queued:
		c.until = max(c.until, last)
	default:
		c.next = max(c.next, first)
		if c.next <= last {
			c.until = last
			s.live.push(c)
		}
	}
}

// nextCohort lets live cohorts and those that catch up take turns.
func (s *Stream) nextCohort(liveOnly bool) *cohort {
	if liveOnly {
		return s.live.pop()
	}
	first, second := &s.live, &s.behind
	if s.behindFirst {
		first, second = second, first
	}
	s.behindFirst = !s.behindFirst
	if c := first.pop(); c != nil {
		return c
	}
	return second.pop()
}

var (
	markCompactedPartly = mark.Rare("a compaction overtakes some of the watches that share a cursor")
	markCompactedBehind = mark.New("a compaction overtakes a watch that catches up")
	markCompactedLive   = mark.New("a compaction overtakes a watch that was level, and has not looked at what concerns it yet")
)

// runCohort moves a cohort on by one batch.
func (s *Stream) runCohort(c *cohort, v *statemachine.View, budget int, inMemoryOnly bool, out []Response) (_ []Response, cost int) {
	if !c.live {
		c.until = v.Revision()
	}
	events, err := c.events(v, s.options.Seek)
	if err != nil {
		markCompactedBehind.HitIf(!c.live)
		markCompactedLive.HitIf(c.live)
		if out = s.cancelCompacted(c, v, out); len(c.watchers) == 0 {
			return out, costRun
		}
		markCompactedPartly.Hit()
		events, _ = c.events(v, s.options.Seek) // none, if all up to until is compacted
	}
	limits := batchLimits{cost: budget, bytes: s.options.PackBytes, events: s.options.PackEvents, shared: s.options.Encodings, inMemoryOnly: inMemoryOnly}
	if limits.sharedMinBytes = cmp.Or(s.options.SharedBytes, sharedBytesDefault); c.live {
		limits.sharedMinBytes = cmp.Or(s.options.SharedBytes, sharedBytesLiveDefault)
	}
	limits.memory = s.memoryLeft
	if s.backlog.perRevision(c) {
		limits.revisionCost = costResponse * len(c.watchers)
	}
	var large *Large
	if err = s.batch.fill(events, c, c.next, c.until, limits); err == nil && s.batch.large {
		large, err = s.measureLarge(c, v, s.batch.next-1)
		s.batch.memory = large.peakMemory()
		if err == nil && s.batch.memory > s.memoryLeft {
			err = errMemoryLimit
		}
	}
	if err != nil {
		s.batch.clearEvents()
		if err == errNotInMemory {
			s.live.push(c)
			return out, budget
		}
		if err == errMemoryLimit {
			s.postpone(c, s.batch.memory)
			return out, budget
		}
		return s.handleReadError(c, v, err, out), costRun
	}
	s.memoryLeft -= s.batch.memory
	s.updateSeekBackoff(c, &events)
	if large == nil {
		out = s.appendBatch(c, out)
	} else if out = s.appendLarge(large, v, out); len(c.watchers) == 0 {
		return out, costRun + s.batch.cost
	}
	c.moveTo(s.batch.next)
	cost = costRun + s.batch.cost
	if len(s.batch.ends) > 0 && !s.backlog.perRevision(c) {
		cost += costResponse * len(c.watchers)
	}
	s.batch.clearEvents()
	switch {
	case c.next <= c.until && c.live:
		s.live.push(c)
	case c.next <= c.until:
		s.behind.push(c)
	case !c.live:
		s.joinLiveCohort(c)
	case s.progress.pending():
		s.scheduleToHead(c, v)
	}
	return out, cost
}

// events returns the events that a cohort has yet to look at, and perhaps others. There are two ways. EventsIn finds the few changes of the
// range by its keys: that is good where most changes are of other keys. Events walks the log. If all walked it, many watchers that lag would each look
// at all that happened.
func (c *cohort) events(v *statemachine.View, l statemachine.SeekLimits) (statemachine.EventIterator, error) {
	if c.seekBackoff > 0 {
		return v.Events(c.next)
	}
	return v.EventsIn([]byte(c.topic.span.start), c.topic.span.rangeEnd(), c.next, c.until, l)
}

// updateSeekBackoff notes a search by keys that was in vain. The cohort then does without another one for a while; else each step would pay for one.
func (s *Stream) updateSeekBackoff(c *cohort, events *statemachine.EventIterator) {
	if wasted := events.Vain(); wasted > 0 {
		c.seekBackoff = s.options.WalkPerLook * wasted
		s.abandonedSeeks++
	}
	c.seekBackoff = max(0, c.seekBackoff-s.batch.scanned)
}

// cancelCompacted cancels those watchers of a cohort that had yet to look at revisions which are compacted. The other watchers begin later. The
// answer's header has revision 0, as etcd's: another revision would say that the watcher was told everything up to it.
func (s *Stream) cancelCompacted(c *cohort, v *statemachine.View, out []Response) []Response {
	compacted := v.CompactRevision()
	for i := 0; i < len(c.watchers); {
		w := c.watchers[i]
		if from := max(w.next, c.next); from >= compacted || from > c.until {
			i++
			continue
		}
		out = append(out, Response{WatchID: w.id, Canceled: true, CompactRevision: compacted})
		s.removeWatcher(w)
		s.compacted.add(w.id)
	}
	// Revisions after until may concern the other watchers: their mark is not taken yet.
	c.moveTo(min(compacted, c.until+1))
	return out
}

var markJoinedLiveCohort = mark.New("a watch that has caught up joins others of its range")

// joinLiveCohort moves the watchers of a cohort that has caught up into the live cohort.
func (s *Stream) joinLiveCohort(c *cohort) {
	live := c.topic.liveCohort(c.options, c.next)
	markJoinedLiveCohort.HitIf(len(live.watchers) > 0)
	for _, w := range c.watchers {
		w.next = max(w.next, c.next)
		live.add(w)
	}
	c.watchers = nil
	c.topic.removeBehind(c)
}

// appendBatch makes the responses of a batch: one for each revision, or else one for all (see backlog).
func (s *Stream) appendBatch(c *cohort, out []Response) []Response {
	b := &s.batch
	if len(b.events) == 0 {
		return out
	}
	if !s.backlog.perRevision(c) {
		return s.appendEvents(c, 0, len(b.events), b.next-1, out)
	}
	before := len(out)
	out = slices.Grow(out, b.revisions*len(c.watchers))
	for from, to := 0, 0; from < len(b.events); from = to {
		revision := b.events[from].Revision().Main
		for to < len(b.events) && b.events[to].Revision().Main == revision {
			to++
		}
		out = s.appendEvents(c, from, to, revision, out)
	}
	s.backlog.responses += len(out) - before
	return out
}

// appendEvents makes a response of the batch's events [first, end) for each watcher. With these, all
// up to a revision is told.
func (s *Stream) appendEvents(c *cohort, first, end int, revision int64, out []Response) []Response {
	b := &s.batch
	s.progress.sentRev = max(s.progress.sentRev, revision)
	for _, w := range c.watchers {
		from := first
		if c.next < c.maxWatcherNext {
			from = max(first, b.indexOf(w.next))
		}
		if from >= end {
			continue
		}
		w.sentEvents, w.progressDue = true, false
		whole := Response{WatchID: w.id, Revision: revision, Events: b.bytes(from, end), EventCount: end - from}
		if s.shouldFragment(w, len(whole.Events)) {
			out = b.appendFragments(out, whole, from, s.options.FragmentBytes)
		} else {
			out = append(out, whole)
		}
	}
	return out
}

// shouldFragment says whether a watcher is told so many bytes of events in fragments.
func (s *Stream) shouldFragment(w *watcher, bytes int) bool {
	limit := s.options.FragmentBytes
	return w.fragment && limit > 0 && bytes+responseOverheadBytes > limit
}

var markFragments = mark.New("a response is so large that it is sent in fragments")

// appendFragments cuts a response, event by event, into parts below the limit as far as single events allow that.
func (b *batch) appendFragments(out []Response, whole Response, from, limit int) []Response {
	markFragments.Hit()
	for end := from + whole.EventCount; from < end; {
		to := min(end, b.fragmentEnd(from, limit-responseOverheadBytes))
		part := whole
		part.Events, part.EventCount, part.Fragment = b.bytes(from, to), to-from, to < end
		out = append(out, part)
		from = to
	}
	return out
}
