package archive

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/detcd/detcd/node/port"
)

const markerDir = "mark"

// Marker records that a series continues another, or that a clean stop has closed it. Its name has
// all of its data.
type Marker struct {
	// History is the name of the series.
	History string
	// Index is the last entry that the cluster had.
	Index  uint64
	UnixMs int64
	// Follows is the predecessor, or empty if the marker closes the series.
	Follows string
	// Inherited is the last entry for which the series uses its predecessor's objects.
	Inherited uint64
	// CloseID is the CloseID of the state at a clean stop. With Follows, it is that of the
	// predecessor's stop from which the cluster has restarted, or 0 if there is no proof of that.
	CloseID uint64
}

// CloseID identifies the state at an entry. A term would not: a clone elects leaders in the same
// terms as its original.
func CloseID(index, stateHash uint64) uint64 { return LinkID(0, Point{Index: index}, stateHash) }

// Name returns the marker's name in the bucket.
func (m Marker) Name() string {
	name := namePrefix(m.History, markerDir, m.Index) + "-" +
		time.UnixMilli(m.UnixMs).UTC().Format(timeLayout)
	if m.Follows == "" {
		return fmt.Sprintf("%s-closed-%016x", name, m.CloseID)
	}
	return fmt.Sprintf("%s-follows-%016x-%d-%s", name, m.CloseID, m.Inherited, m.Follows)
}

// Put uploads the marker.
func (m Marker) Put(b port.Bucket) error {
	_, err := b.Put(m.Name(), func(w io.Writer) error {
		_, err := io.WriteString(w, "detcd reads only the name of this object.\n")
		return err
	})
	return err
}

// ParseMarker parses a marker's name. It returns false for other objects.
func ParseMarker(name string) (m Marker, ok bool) {
	history, rest, _ := strings.Cut(name, "/"+markerDir+"/")
	parts := strings.SplitN(rest, "-", 6)
	if len(parts) < 4 || history == "" || strings.Count(name, "/") != 2 {
		return m, false
	}
	// Parse errors are caught by the final comparison with Name.
	m.History = history
	m.Index, _ = strconv.ParseUint(parts[0], 10, 64)
	timestamp, _ := time.Parse(timeLayout, parts[1])
	m.UnixMs = timestamp.UnixMilli()
	m.CloseID, _ = strconv.ParseUint(parts[3], 16, 64)
	if len(parts) == 6 {
		m.Inherited, _ = strconv.ParseUint(parts[4], 10, 64)
		m.Follows = parts[5]
	}
	return m, m.Name() == name
}

// markers are those of one series, in the order of their entries.
type markers []Marker

func listMarkers(b port.Bucket, history string) (all markers, err error) {
	err = b.List(kindPrefix(history, markerDir), "", func(name string, _ int64) bool {
		if m, ok := ParseMarker(name); ok {
			all = append(all, m)
		}
		return true
	})
	return all, err
}

// origin combines the markers that name the predecessor, or returns zero. A series has several if
// it has found the proof of a clean stop late, or has inherited more than it first needed.
func (all markers) origin() (origin Marker) {
	var inherited uint64
	for _, m := range all {
		if m.Follows != "" && (origin.Follows == "" || origin.CloseID == 0 && m.CloseID != 0) {
			origin = m
		}
		inherited = max(inherited, m.Inherited)
	}
	origin.Inherited = inherited
	return origin
}

// lastClose returns the marker of the latest clean stop, or zero.
func (all markers) lastClose() (last Marker) {
	for _, m := range all {
		if m.Follows == "" {
			last = m
		}
	}
	return last
}

// restartedFrom reports whether a series began after its predecessor's stop, and with that state.
func (all markers) restartedFrom(stop Marker) bool { return all.origin().CloseID == stop.CloseID }
