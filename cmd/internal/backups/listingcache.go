package backups

import "github.com/detcd/detcd/node/port"

// listingCache is a bucket that repeats no listing. Each series' catalog includes its
// predecessors, so after many power losses the requests would grow with their square.
type listingCache struct {
	port.Bucket
	listings map[listingStart]*listing
}

type listingStart struct{ prefix, after string }

// listing is as much of a listing as a caller has read.
type listing struct {
	names    []string
	sizes    []int64
	complete bool
}

// CacheListings returns a bucket that repeats no listing.
func CacheListings(b port.Bucket) port.Bucket {
	return listingCache{b, map[listingStart]*listing{}}
}

// List implements port.Bucket.
func (c listingCache) List(prefix, after string, visit func(string, int64) bool) error {
	start := listingStart{prefix, after}
	if c.listings[start] == nil {
		c.listings[start] = &listing{}
	}
	l := c.listings[start]
	for i, name := range l.names {
		if !visit(name, l.sizes[i]) {
			return nil
		}
		after = name
	}
	if l.complete {
		return nil
	}
	more := true
	err := c.Bucket.List(prefix, after, func(name string, size int64) bool {
		l.names = append(l.names, name)
		l.sizes = append(l.sizes, size)
		more = visit(name, size)
		return more
	})
	l.complete = more && err == nil
	return err
}
