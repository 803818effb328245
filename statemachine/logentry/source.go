package logentry

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/detcd/detcd/statemachine/codec"
)

// Source is the cluster that a shadow follows, as of the leader's last poll.
type Source struct {
	Endpoints []string
	ClusterID uint64 // 0 until a member has responded
	Term      uint64 // the highest term seen
	Members   []SourceMember
	// Alarmed is set if the source has a CORRUPT alarm without a member ID, which is the alarm that
	// a promotion raises.
	Alarmed bool
}

// SourceMember is a member of the source.
type SourceMember struct {
	ID   uint64
	Name string
	// Endpoint is the element of Source.Endpoints that reaches the member, or empty if unknown.
	Endpoint string
}

// Equal reports whether two polls had the same result.
func (s *Source) Equal(o *Source) bool {
	return s.ClusterID == o.ClusterID && s.Term == o.Term && s.Alarmed == o.Alarmed &&
		slices.Equal(s.Endpoints, o.Endpoints) && slices.Equal(s.Members, o.Members)
}

// Unwatched returns a message for each member without a known endpoint. A promotion could not
// verify that such a member has stopped.
func (s *Source) Unwatched() (reasons []string) {
	for _, m := range s.Members {
		if m.Endpoint != "" {
			continue
		}
		reasons = append(reasons, fmt.Sprintf("no endpoint is known for source member %x (%s), so "+
			"its stop could not be verified: add its client URL to --follow, or remove it "+
			"from the source", m.ID, m.Name))
	}
	return reasons
}

// AppendSource appends the encoding of s.
func AppendSource(b []byte, s *Source) []byte {
	b = codec.AppendStrings(b, s.Endpoints)
	b = binary.AppendUvarint(b, s.ClusterID)
	b = binary.AppendUvarint(b, s.Term)
	b = codec.AppendBool(b, s.Alarmed)
	b = binary.AppendUvarint(b, uint64(len(s.Members)))
	for _, m := range s.Members {
		b = binary.AppendUvarint(b, m.ID)
		b = codec.AppendString(b, m.Name)
		b = codec.AppendString(b, m.Endpoint)
	}
	return b
}

// DecodeSource decodes the output of AppendSource.
func DecodeSource(d *codec.Decoder) Source {
	s := Source{Endpoints: d.Texts(), ClusterID: d.Uvarint(), Term: d.Uvarint(), Alarmed: d.Bool()}
	for range d.Count() {
		m := SourceMember{ID: d.Uvarint(), Name: d.Text(), Endpoint: d.Text()}
		s.Members = append(s.Members, m)
	}
	return s
}
