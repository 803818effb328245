package statemachine

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// head is the replicated state other than keys and tables.
type head struct {
	format      format.Version // the cluster's; see version.go
	index, term uint64         // of the last applied entry; not part of the state hash

	confState      []byte // Raft's membership, opaque here; not part of the state hash
	clusterVersion string
	downgrade      Downgrade
	auth           authHead
	// departing are the removed members without a farewell; see members.go. The slice is never
	// modified in place. It is not part of the state hash, as older snapshots lack it.
	departing []logentry.MemberInfo
	backup    BackupProgress
	following Following
	dueGap    DueGap
}

// stateHeader is the head together with the revisions, which package mvcc owns. It is the first
// record of a snapshot, and part of the state hash.
type stateHeader struct {
	*head
	rev       int64 // the newest main revision
	compacted int64 // the oldest readable revision; -1 before the first compaction
	gaps      mvcc.Gaps
}

func (m *Machine) stateHeader() stateHeader {
	return stateHeader{head: &m.head, rev: m.Revision(), compacted: m.CompactRevision(),
		gaps: m.Gaps()}
}

func (v *View) stateHeader() stateHeader {
	return stateHeader{head: &v.head, rev: v.Revision(), compacted: v.CompactRevision(),
		gaps: v.Gaps()}
}

// authHead is the authentication state other than users and roles.
type authHead struct {
	enabled bool
	// revision counts the changes of users, roles and permissions. It starts at 1, as in etcd.
	revision uint64
	// minRevision is the revision at which authentication was last disabled. Older credentials are
	// invalid.
	minRevision uint64
	// tokenKey signs tokens (node/api/token). It is new each time authentication is enabled.
	tokenKey []byte
}

func (h stateHeader) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(h.format))
	b = binary.AppendUvarint(binary.AppendUvarint(b, h.index), h.term)
	b = binary.AppendVarint(binary.AppendVarint(b, h.rev), h.compacted)
	b = codec.AppendString(codec.AppendString(b, h.confState), h.clusterVersion)
	b = codec.AppendString(codec.AppendBool(b, h.downgrade.Enabled), h.downgrade.Target)
	b = h.appendAuth(b)
	b = h.appendDeparting(b)
	b = h.appendBackupProgress(b)
	b = h.appendFollowing(b)
	b = h.appendGaps(b)
	if h.dueGap.Due {
		b = binary.AppendVarint(b, h.dueGap.Known)
	}
	return b
}

// appendFollowing appends the fields that exist from format.Shadows on.
func (h *head) appendFollowing(b []byte) []byte {
	if h.format.Parts().State < format.Shadows {
		return b
	}
	b = h.following.append(b)
	if h.storesPromotion() && h.following.Phase.Follows() {
		b = h.following.Promotion.append(b)
	}
	if h.guardsShadow() {
		b = codec.AppendBool(b, h.following.RootOnly)
	}
	return b
}

// appendBackupProgress appends the fields that exist from format.Backups on.
func (h *head) appendBackupProgress(b []byte) []byte {
	if h.format.Parts().State < format.Backups {
		return b
	}
	return h.backup.append(b, h.format)
}

// appendAuth appends the fields that exist from format.Users on.
func (h *head) appendAuth(b []byte) []byte {
	if h.format.Parts().State < format.Users {
		return b
	}
	b = binary.AppendUvarint(codec.AppendBool(b, h.auth.enabled), h.auth.revision)
	return codec.AppendString(binary.AppendUvarint(b, h.auth.minRevision), h.auth.tokenKey)
}

// decodeHead decodes the fields after the format version. It retains none of the decoder's memory.
func decodeHead(d *codec.Decoder, version format.Version) (h stateHeader) {
	h.head = &head{format: version}
	h.index, h.term = d.Uvarint(), d.Uvarint()
	h.rev, h.compacted = d.Varint(), d.Varint()
	h.confState = append([]byte(nil), d.Bytes()...)
	h.clusterVersion = d.Text()
	h.downgrade = Downgrade{Enabled: d.Bool(), Target: d.Text()}
	h.auth.revision = 1
	if version.Parts().State >= format.Users {
		h.auth = authHead{enabled: d.Bool(), revision: d.Uvarint(), minRevision: d.Uvarint(),
			tokenKey: append([]byte(nil), d.Bytes()...)}
	}
	if version.Parts().State >= format.Departures {
		h.departing = decodeDeparting(d)
	}
	if version.Parts().State >= format.Backups {
		h.backup = decodeBackupProgress(d, version)
	}
	if version.Parts().State >= format.Shadows {
		h.following = decodeFollowing(d)
	}
	if h.storesPromotion() && h.following.Phase.Follows() {
		h.following.Promotion = decodePromotion(d)
	}
	if h.guardsShadow() {
		h.following.RootOnly = d.Bool()
	}
	if version.Parts().State >= format.Gaps {
		h.decodeGaps(d)
	}
	return h
}

// stateHash mixes the sum of the items' hashes with the header's fields. Format version 1 does not
// hash the version itself.
func (h stateHeader) stateHash(content uint64) uint64 {
	b := binary.LittleEndian.AppendUint64(append(make([]byte, 0, 512), 'T'), content)
	b = binary.AppendVarint(binary.AppendVarint(b, h.rev), h.compacted)
	b = codec.AppendString(b, h.clusterVersion)
	b = codec.AppendString(codec.AppendBool(b, h.downgrade.Enabled), h.downgrade.Target)
	if h.format.Parts().State != format.Batches {
		b = append(b, byte(h.format))
	}
	b = h.appendAuth(b)
	b = h.appendBackupProgress(b)
	b = h.appendFollowing(b)
	b = h.appendGaps(b)
	return xxhash.Sum64(b)
}
