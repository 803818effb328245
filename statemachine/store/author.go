package store

import (
	"encoding/binary"
	"math"
	"net/netip"
	"strings"
)

// Author is who has made a version of a key, and when. It is for people: nothing depends on it.
type Author struct {
	User    string // or the name in the client's certificate; empty: nobody has said
	Address string // where the client was, without its port; empty: it was a member itself
	// UnixMs is the proposing member's time of day, in milliseconds since 1970.
	UnixMs int64
}

// Signature is an author as versions and snapshots have it. It lies behind the key-value, so it lives as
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
type Signature struct {
	bytes []byte // nil: the author is not known
	plain bool
}

const (
	plainBytes      = 8
	fullHeaderBytes = 6    // bytes before the address
	kindText        = 0x80 // and the length
	// maxTextBytes is how many bytes an address or a user has: as many as a certificate's common name may.
	maxTextBytes = 64
	// plainTag is what stands before a plain signature in a snapshot. Where there is none, a 0 does.
	plainTag = 1
)

// Sign makes an author's signature. It uses the memory of b.
func Sign(a *Author, b []byte) Signature {
	seconds := uint32(min(max(a.UnixMs/1000, 0), math.MaxUint32))
	ip, isIP := parseIPv4(a.Address)
	if isIP && a.User == "" {
		return Signature{append(binary.LittleEndian.AppendUint32(b[:0], seconds), ip[:]...), true}
	}
	b = binary.LittleEndian.AppendUint32(append(b[:0], 0), seconds)
	if isIP {
		b = append(append(b, 4), ip[:]...)
	} else {
		b = appendAddress(b, a.Address)
	}
	b = append(b, a.User[:min(len(a.User), maxTextBytes)]...)
	b[0] = byte(len(b) - 1)
	return Signature{bytes: b}
}

// parseIPv4 reads an address of IPv4. It is called for each caller of an entry, and netip's errors take
// memory: so it asks only for what may be one.
func parseIPv4(address string) (ip [4]byte, ok bool) {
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
			ip := network.Masked().Addr().As16()
			return append(append(b, 8), ip[:8]...)
		}
	}
	address = address[:min(len(address), maxTextBytes)]
	return append(append(b, kindText|byte(len(address))), address...)
}

// Append appends the signature as snapshots have it.
func (s Signature) Append(b []byte) []byte {
	switch {
	case s.bytes == nil:
		return append(b, 0)
	case s.plain:
		b = append(b, plainTag)
	}
	return append(b, s.bytes...)
}

// ReadSignature reads what Signature.Append has written, and returns the rest. It shares memory.
func ReadSignature(b []byte) (s Signature, rest []byte, ok bool) {
	if len(b) == 0 {
		return s, nil, false
	}
	size := 1 + int(b[0])
	switch b[0] {
	case 0:
		return s, b[1:], true
	case plainTag:
		b = b[1:]
		s.plain, size = true, plainBytes
	}
	if size > len(b) || !s.plain && !isValidFull(b[:size]) {
		return Signature{}, nil, false
	}
	s.bytes = b[:size:size]
	return s, b[size:], true
}

// Bytes are the signature in one of its forms; nil: the author is not known.
func (s Signature) Bytes() []byte { return s.bytes }

// isValidFull says whether these bytes are a signature in its full form.
func isValidFull(b []byte) bool {
	if len(b) < fullHeaderBytes {
		return false
	}
	kind := b[fullHeaderBytes-1]
	return (kind >= kindText || kind == 4 || kind == 8) && int(kind&^kindText) <= len(b)-fullHeaderBytes
}

// Author returns nil where it is not known.
func (s Signature) Author() *Author {
	if s.bytes == nil {
		return nil
	}
	if s.plain {
		return &Author{UnixMs: decodeUnixMs(s.bytes), Address: netip.AddrFrom4([4]byte(s.bytes[4:])).String()}
	}
	kind, rest := s.bytes[fullHeaderBytes-1], s.bytes[fullHeaderBytes:]
	size := int(kind &^ kindText)
	a := &Author{UnixMs: decodeUnixMs(s.bytes[1:]), User: validUTF8(rest[size:])}
	switch kind {
	case 4:
		a.Address = netip.AddrFrom4([4]byte(rest)).String()
	case 8:
		var ip [16]byte
		copy(ip[:8], rest)
		a.Address = netip.PrefixFrom(netip.AddrFrom16(ip), 64).String()
	default:
		a.Address = validUTF8(rest[:size])
	}
	return a
}

func decodeUnixMs(b []byte) int64 { return int64(binary.LittleEndian.Uint32(b)) * 1000 }

// validUTF8 is what answers can have: names come from certificates, too, and long ones were cut.
func validUTF8(b []byte) string { return strings.ToValidUTF8(string(b), "\uFFFD") }
