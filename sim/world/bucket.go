package world

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world/prng"
)

// Bucket implements port.Bucket. It belongs to no host, so it survives all crashes.
type Bucket struct {
	// Faults holds the active faults.
	Faults BucketFaults
	// Changed, if not nil, is called when an object of stored bytes is created, or one is removed
	// (gone). Overwrites are not reported.
	Changed func(name string, stored int64, gone bool)

	w       *World
	rng     *prng.Source
	objects map[string][]byte // never iterated
	names   []string          // sorted
	lanes   []*bucketLane
}

// BucketFaults describes a bucket's faults. The zero value means none.
type BucketFaults struct {
	// Away fails every call. Full fails every upload at its first write.
	Away, Full bool
	// LostAnswers is the permille of updates that take effect but return an error. Such an update
	// is delayed by up to Late.
	LostAnswers int
	Late        time.Duration
	// Slow is the maximum latency that is added to MaxBucketLatency.
	Slow time.Duration
}

// MaxBucketLatency is the maximum latency of a job on a healthy bucket.
const MaxBucketLatency = 50 * time.Millisecond

var (
	errBucketUnavailable = errors.New("the bucket is away")
	errBucketFull        = errors.New("the bucket is full")
	errResponseLost      = errors.New("the bucket's answer is lost")
)

// NewBucket returns an empty bucket.
func (w *World) NewBucket() *Bucket {
	return &Bucket{w: w, rng: w.Stream("bucket"), objects: map[string][]byte{}}
}

// Take replaces the bucket's objects with those of src, which may belong to another world.
func (b *Bucket) Take(src *Bucket) {
	b.objects, b.names = maps.Clone(src.objects), slices.Clone(src.names)
}

// Put implements port.Bucket.
func (b *Bucket) Put(name string, write func(io.Writer) error) (int64, error) {
	var content bytes.Buffer
	dst := io.Writer(&content)
	if b.Faults.Away {
		return 0, errBucketUnavailable
	} else if b.Faults.Full {
		dst = fullBucket{}
	}
	if err := write(dst); err != nil {
		return 0, err
	}
	return int64(content.Len()), b.update(name, content.Bytes())
}

type fullBucket struct{}

func (fullBucket) Write([]byte) (int, error) { return 0, errBucketFull }

// Remove implements port.Bucket.
func (b *Bucket) Remove(name string) error {
	if b.Faults.Away {
		return errBucketUnavailable
	}
	return b.update(name, nil)
}

// update stores an object, or removes it if content is nil. If the response is lost, the update may
// take effect after the return.
func (b *Bucket) update(name string, content []byte) error {
	if !b.rng.Permille(b.Faults.LostAnswers) {
		b.Set(name, content)
		return nil
	}
	b.w.After(b.rng.Duration(0, b.Faults.Late), Fault, func() { b.Set(name, content) })
	return errResponseLost
}

// Set stores an object immediately, or removes it if content is nil.
func (b *Bucket) Set(name string, content []byte) {
	i, exists := slices.BinarySearch(b.names, name)
	switch {
	case exists && content == nil:
		b.names = slices.Delete(b.names, i, i+1)
	case !exists && content != nil:
		b.names = slices.Insert(b.names, i, name)
	}
	b.objects[name] = content
	if b.Changed != nil && exists == (content == nil) {
		b.Changed(name, int64(len(content)), exists)
	}
}

// Get implements port.Bucket.
func (b *Bucket) Get(name string) (io.ReadCloser, error) {
	switch {
	case b.Faults.Away:
		return nil, errBucketUnavailable
	case b.objects[name] == nil:
		return nil, fmt.Errorf("%s: %w", name, port.ErrNotExist)
	}
	return io.NopCloser(bytes.NewReader(b.objects[name])), nil
}

// List implements port.Bucket.
func (b *Bucket) List(prefix, after string, visit func(string, int64) bool) error {
	if b.Faults.Away {
		return errBucketUnavailable
	}
	for _, name := range b.names {
		if strings.HasPrefix(name, prefix) && name > after &&
			!visit(name, int64(len(b.objects[name]))) {
			break
		}
	}
	return nil
}

// Lane returns a lane of the host's current process that has the bucket's latency.
func (b *Bucket) Lane(h *Host, name string) port.Lane {
	l := &bucketLane{lane: h.LaneApart(name, 0, 0), bucket: b, host: h, epoch: h.Epoch()}
	b.lanes = append(slices.DeleteFunc(b.lanes, (*bucketLane).processExited), l)
	return l
}

// Idle reports whether no running process has work on one of the bucket's lanes.
func (b *Bucket) Idle() bool {
	return !slices.ContainsFunc(b.lanes,
		func(l *bucketLane) bool { return l.jobs > 0 && !l.processExited() })
}

type bucketLane struct {
	lane   *Lane
	bucket *Bucket
	host   *Host
	epoch  uint32
	jobs   int
}

func (l *bucketLane) processExited() bool { return !l.host.Up() || l.host.Epoch() != l.epoch }

func (l *bucketLane) Run(work, done func()) {
	// A latency spike multiplies the wait by up to 11, and must still fit in MaxBucketLatency.
	l.lane.SetWait(l.bucket.rng.Duration(time.Millisecond, MaxBucketLatency/11) +
		l.bucket.rng.Duration(0, l.bucket.Faults.Slow))
	l.jobs++
	l.lane.Run(work, func() {
		l.jobs--
		done()
	})
}
