package core

import (
	"crypto/sha1"
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/detcd/detcd/node/port"
)

// MemberIDFor derives the id of a member of a static cluster as etcd does: the first eight bytes of
// the SHA-1 of its sorted peer URLs, followed by the cluster token.
func MemberIDFor(peerURLs []string, token string) port.MemberID {
	urls := slices.Sorted(slices.Values(peerURLs))
	h := sha1.New()
	for _, u := range urls {
		h.Write([]byte(u))
	}
	h.Write([]byte(token))
	return port.MemberID(binary.BigEndian.Uint64(h.Sum(nil)))
}

// RecoveredIDFor derives the id of a member of a recovered cluster, whose own id is random.
func RecoveredIDFor(peerURLs []string, cluster uint64) port.MemberID {
	return MemberIDFor(peerURLs, strconv.FormatUint(cluster, 16))
}

// ClusterIDFor derives the id of a static cluster as etcd does: the first eight bytes of the SHA-1
// of its sorted member ids.
func ClusterIDFor(members []port.MemberID) uint64 {
	h := sha1.New()
	for _, id := range slices.Sorted(slices.Values(members)) {
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(id)))
	}
	return binary.BigEndian.Uint64(h.Sum(nil))
}
