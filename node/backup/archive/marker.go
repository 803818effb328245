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
}

// Name returns the marker's name in the bucket.
func (m Marker) Name() string {
	name := namePrefix(m.History, markerDir, m.Index) + "-" +
		time.UnixMilli(m.UnixMs).UTC().Format(timeLayout)
	if m.Follows == "" {
		return name + "-closed"
	}
	return fmt.Sprintf("%s-follows-%d-%s", name, m.Inherited, m.Follows)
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
	parts := strings.SplitN(rest, "-", 5)
	if len(parts) < 3 || history == "" || strings.Count(name, "/") != 2 {
		return m, false
	}
	// Parse errors are caught by the final comparison with Name.
	m.History = history
	m.Index, _ = strconv.ParseUint(parts[0], 10, 64)
	timestamp, _ := time.Parse(timeLayout, parts[1])
	m.UnixMs = timestamp.UnixMilli()
	if len(parts) == 5 {
		m.Inherited, _ = strconv.ParseUint(parts[3], 10, 64)
		m.Follows = parts[4]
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

// origin returns the marker that names the predecessor, or zero.
func (all markers) origin() Marker {
	for _, m := range all {
		if m.Follows != "" {
			return m
		}
	}
	return Marker{}
}

// closedAt returns the last entry at the latest clean stop, or 0.
func (all markers) closedAt() (index uint64) {
	for _, m := range all {
		if m.Follows == "" {
			index = m.Index
		}
	}
	return index
}
