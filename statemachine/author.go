package statemachine

import (
	"encoding/binary"
	"math"
	"net/netip"
	"strings"

	"github.com/detcd/detcd/statemachine/format"
)

// Author is who has made a version of a key, and when. It is for people: nothing depends on it.
type Author struct {
	User    string // or the name in the client's certificate; empty: nobody has said
	Address string // where the client was, without its port; empty: it was a member itself
	// UnixMs is the proposing member's time of day, in milliseconds since 1970.
	UnixMs int64
}

// signature is an author as versions and snapshots have it. It lies behind the key-value, so it lives as
// long as that does. It has one of two forms:
//
//	plain: time 4 | address 4
//	full:  size 1 | time 4 | kind 1 | address | user
//
// The time is in seconds since 1970, and a plain address is one of IPv4. So most take a single word of a
// block. The size is that of what follows. The kind is 4 for an address of IPv4, 8 for a network of IPv6,
// and 0x80 and more for so many bytes of text.
//
// No quota counts a signature, so it is small: longer texts are cut.
type signature struct {
	bytes []byte // nil: the author is not known
	plain bool
}

const (
	plainBytes  = 8
	fullHead    = 6    // bytes before the address
	addressText = 0x80 // and the length
	// textMost is how many bytes an address or a user has: as many as a certificate's common name may.
	textMost = 64
	// markPlain is what stands before a plain signature in a snapshot. Where there is none, a 0 does.
	markPlain = 1
)

// sign makes the signature. It uses the memory of b.
func (a *Author) sign(b []byte) signature {
	seconds := uint32(min(max(a.UnixMs/1000, 0), math.MaxUint32))
	ip, isIP := addressOf(a.Address)
	if isIP && a.User == "" {
		return signature{append(binary.LittleEndian.AppendUint32(b[:0], seconds), ip[:]...), true}
	}
	b = binary.LittleEndian.AppendUint32(append(b[:0], 0), seconds)
	if isIP {
		b = append(append(b, 4), ip[:]...)
	} else {
		b = appendAddress(b, a.Address)
	}
	b = append(b, a.User[:min(len(a.User), textMost)]...)
	b[0] = byte(len(b) - 1)
	return signature{bytes: b}
}

// addressOf reads an address of IPv4. It is called for each caller of an entry, and netip's errors take
// memory: so it asks only for what may be one.
func addressOf(address string) (ip [4]byte, ok bool) {
	if address == "" || strings.Contains(address, "/") {
		return ip, false
	}
	a, err := netip.ParseAddr(address)
	if err != nil || !a.Unmap().Is4() {
		return ip, false
	}
	return a.Unmap().As4(), true
}

// appendAddress appends the kind and the address, which is none of IPv4.
func appendAddress(b []byte, address string) []byte {
	if strings.HasSuffix(address, "::/64") {
		if network, err := netip.ParsePrefix(address); err == nil && network.Addr().Is6() {
			all := network.Masked().Addr().As16()
			return append(append(b, 8), all[:8]...)
		}
	}
	address = address[:min(len(address), textMost)]
	return append(append(b, addressText|byte(len(address))), address...)
}

// append appends the signature as snapshots have it.
func (s signature) append(b []byte) []byte {
	switch {
	case s.bytes == nil:
		return append(b, 0)
	case s.plain:
		b = append(b, markPlain)
	}
	return append(b, s.bytes...)
}

// signature reads what signature.append has written. It shares memory.
func (d *decoder) signature() (s signature) {
	if len(d.b) == 0 {
		d.fail()
		return s
	}
	size := 1 + int(d.b[0])
	switch d.b[0] {
	case 0:
		d.b = d.b[1:]
		return s
	case markPlain:
		d.b = d.b[1:]
		s.plain, size = true, plainBytes
	}
	if size > len(d.b) || !s.plain && !isFull(d.b[:size]) {
		d.fail()
		return signature{}
	}
	s.bytes, d.b = d.b[:size:size], d.b[size:]
	return s
}

// isFull says whether these bytes are a signature in its full form.
func isFull(b []byte) bool {
	if len(b) < fullHead {
		return false
	}
	kind := b[fullHead-1]
	return (kind >= addressText || kind == 4 || kind == 8) && int(kind&^addressText) <= len(b)-fullHead
}

// author returns nil where it is not known.
func (s signature) author() *Author {
	if s.bytes == nil {
		return nil
	}
	if s.plain {
		return &Author{UnixMs: unixMs(s.bytes), Address: netip.AddrFrom4([4]byte(s.bytes[4:])).String()}
	}
	kind, rest := s.bytes[fullHead-1], s.bytes[fullHead:]
	size := int(kind &^ addressText)
	a := &Author{UnixMs: unixMs(s.bytes[1:]), User: text(rest[size:])}
	switch kind {
	case 4:
		a.Address = netip.AddrFrom4([4]byte(rest)).String()
	case 8:
		var all [16]byte
		copy(all[:8], rest)
		a.Address = netip.PrefixFrom(netip.AddrFrom16(all), 64).String()
	default:
		a.Address = text(rest[:size])
	}
	return a
}

func unixMs(b []byte) int64 { return int64(binary.LittleEndian.Uint32(b)) * 1000 }

// text is what answers can have: names come from certificates, too, and long ones were cut.
func text(b []byte) string { return strings.ToValidUTF8(string(b), "\uFFFD") }

// sign notes who makes what the machine is about to store: the next request of an envelope.
func (m *Machine) sign(e *Envelope, callers *callerCursor) {
	if e.UnixMs == 0 || m.format < format.Authors {
		m.signature = signature{}
		return
	}
	a := Author{UnixMs: e.UnixMs}
	if len(callers.runs) > 0 {
		a.User, a.Address = callers.runs[0].User, callers.runs[0].Address
	}
	m.signature = a.sign(m.signature.bytes)
}
