package transport

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/links"
	"github.com/detcd/detcd/statemachine/format"
)

// See doc.go for the layout of a handshake message.
const (
	handshakeBytes = 48
	handshakeMagic = "detcd\x00mp" // member to peer
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func encodeHandshake(g links.Handshake) []byte {
	b := make([]byte, 0, handshakeBytes)
	b = append(b, handshakeMagic...)
	b = binary.LittleEndian.AppendUint16(b, g.Version)
	b = binary.LittleEndian.AppendUint16(b, g.Oldest)
	b = append(b, byte(g.Verdict), byte(g.Formats.Reads.Oldest), byte(g.Formats.Reads.Newest), byte(g.Formats.Needs))
	b = binary.LittleEndian.AppendUint64(b, g.Cluster)
	b = binary.LittleEndian.AppendUint64(b, uint64(g.From))
	b = binary.LittleEndian.AppendUint64(b, uint64(g.To))
	b = binary.LittleEndian.AppendUint32(b, g.Formats.Origin)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// errNotPeerProtocol means that a connection does not start with handshakeMagic: a browser, a port
// scan or another protocol.
var errNotPeerProtocol = errors.New("the remote end does not speak detcd's peer protocol")

func decodeHandshake(b []byte) (links.Handshake, error) {
	if len(b) != handshakeBytes || string(b[:len(handshakeMagic)]) != handshakeMagic {
		return links.Handshake{}, errNotPeerProtocol
	}
	if binary.LittleEndian.Uint32(b[44:]) != crc32.Checksum(b[:44], castagnoli) {
		return links.Handshake{}, errors.New("corrupt handshake message")
	}
	return links.Handshake{
		Version: binary.LittleEndian.Uint16(b[8:]),
		Oldest:  binary.LittleEndian.Uint16(b[10:]),
		Verdict: links.Verdict(b[12]),
		Formats: port.Formats{
			Reads:  format.Range{Oldest: format.Version(b[13]), Newest: format.Version(b[14])},
			Needs:  format.Version(b[15]),
			Origin: binary.LittleEndian.Uint32(b[40:]),
		},
		Cluster: binary.LittleEndian.Uint64(b[16:]),
		From:    port.MemberID(binary.LittleEndian.Uint64(b[24:])),
		To:      port.MemberID(binary.LittleEndian.Uint64(b[32:])),
	}, nil
}

// readHandshake reads the magic first, so that it does not wait for more bytes from a protocol with
// a shorter first message.
func readHandshake(r io.Reader) (links.Handshake, error) {
	b := make([]byte, handshakeBytes)
	if _, err := io.ReadFull(r, b[:len(handshakeMagic)]); err != nil {
		return links.Handshake{}, err
	}
	if string(b[:len(handshakeMagic)]) != handshakeMagic {
		return links.Handshake{}, errNotPeerProtocol
	}
	if _, err := io.ReadFull(r, b[len(handshakeMagic):]); err != nil {
		return links.Handshake{}, err
	}
	return decodeHandshake(b)
}
