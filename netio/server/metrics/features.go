package metrics

// features lists etcd 3.7's feature gates. enabled reports whether detcd has the feature,
// regardless of flags. TxnModeWriteWithSharedBuffer is omitted, as it concerns etcd's internals.
var features = []struct {
	name, stage string
	enabled     bool
}{
	{"AllAlpha", "ALPHA", false},
	{"AllBeta", "BETA", false},
	{"CompactHashCheck", "ALPHA", false},
	{"FastLeaseKeepAlive", "BETA", true}, // a renewal does not wait for other entries to apply
	{"InitialCorruptCheck", "ALPHA", false},
	{"LeaseCheckpoint", "ALPHA", true},
	{"LeaseCheckpointPersist", "ALPHA", true}, // a lease's remaining TTL is in the Raft log
	{"PriorityRequest", "ALPHA", false},
	{"SetMemberLocalAddr", "ALPHA", false},
	{"StopGRPCServiceOnDefrag", "ALPHA", false},
}
