package metrics

// features are the feature gates of etcd 3.7 with their stages. The last field says whether detcd has the feature: it does not depend on the flags.
// TxnModeWriteWithSharedBuffer is about the inside of etcd, and means nothing here.
var features = []struct {
	name, stage string
	enabled     bool
}{
	{"AllAlpha", "ALPHA", false},
	{"AllBeta", "BETA", false},
	{"CompactHashCheck", "ALPHA", false},
	{"FastLeaseKeepAlive", "BETA", true}, // a renewal does not wait for other entries to be applied
	{"InitialCorruptCheck", "ALPHA", false},
	{"LeaseCheckpoint", "ALPHA", true},
	{"LeaseCheckpointPersist", "ALPHA", true}, // the remaining time of a lease is in the log
	{"PriorityRequest", "ALPHA", false},
	{"SetMemberLocalAddr", "ALPHA", false},
	{"StopGRPCServiceOnDefrag", "ALPHA", false},
}
