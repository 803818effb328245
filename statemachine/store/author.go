package store

import (
	"encoding/binary"
	"math"
	"net/netip"
	"strings"
)

// Author records which client wrote a version, and when. It is informational only.
type Author struct {
	User    string // or the name in the client's certificate; empty if anonymous
	Address string // the client's address without its port; empty for a member's own write
	// UnixMs is the proposing member's wall clock time, in Unix milliseconds.
	UnixMs int64
}

// Signature is an encoded Author. In a version it follows the key-value, and in a snapshot record
// it precedes it. It has two encodings:
//
//	plain: time 4 | address 4
//	full:  size 1 | time 4 | kind 1 | address | user
//
// The time is in Unix seconds. A plain address is IPv4, so most signatures take one word of a
// block. size counts the bytes that follow it. kind is 4 for an IPv4 address, 8 for an IPv6 /64
// network, or 0x80 plus the length of a text.
//
// Signatures do not count towards the quota, so long texts are truncated.
type Signature struct {
	bytes []byte // nil if the author is unknown
	plain bool
}

const (
	plainBytes      = 8
	fullHeaderBytes = 6    // bytes before the address
	kindText        = 0x80 // plus the length
	// maxTextBytes limits an address or a user name. It is the limit of a certificate's common
	// name.
	maxTextBytes = 64
	// plainTag precedes a plain signature in a snapshot. A 0 byte stands for no signature.
	plainTag = 1
)

// Sign encodes an author. It reuses b's memory.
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

// parseIPv4 parses an IPv4 address. It runs for each caller of an entry, and netip's errors
// allocate, so it filters out the common other inputs first.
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

// appendAddress appends the kind and an address that is not IPv4.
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

// Append appends the signature's snapshot encoding.
func (s Signature) Append(b []byte) []byte {
	switch {
	case s.bytes == nil:
		return append(b, 0)
	case s.plain:
		b = append(b, plainTag)
	}
	return append(b, s.bytes...)
}

// ReadSignature decodes the output of Signature.Append, and returns the rest. It shares b's memory.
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
		s.plain = true
		size = plainBytes
	}
	if size > len(b) || !s.plain && !isValidFull(b[:size]) {
		return Signature{}, nil, false
	}
	s.bytes = b[:size:size]
	return s, b[size:], true
}

// Bytes returns the encoded signature, or nil if the author is unknown.
func (s Signature) Bytes() []byte { return s.bytes }

// isValidFull reports whether b is a well-formed full signature.
func isValidFull(b []byte) bool {
	if len(b) < fullHeaderBytes {
		return false
	}
	kind := b[fullHeaderBytes-1]
	return (kind >= kindText || kind == 4 || kind == 8) && int(kind&^kindText) <= len(b)-fullHeaderBytes
}

// Author decodes the signature. It returns nil if the author is unknown.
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

// validUTF8 makes b safe for a response. Names may come from certificates, or be truncated.
func validUTF8(b []byte) string { return strings.ToValidUTF8(string(b), "\uFFFD") }
