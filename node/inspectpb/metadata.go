package inspectpb

// Keys of the gRPC metadata that detcd's own programs send. etcd ignores them, and none grants a
// permission.
const (
	// MetadataCrossGaps, on a watch stream, requests the events from before a restore too. It is
	// for a client that lists the revision history, and has no state from the lost cluster.
	MetadataCrossGaps = "detcd-cross-gaps"
	// MetadataAcceptStale, with any value, requests a snapshot of the member's state as it is.
	MetadataAcceptStale = "detcd-accept-stale"
	// MetadataClientAgent has the user-agent of a proxy's client, as gRPC sends the proxy's own.
	MetadataClientAgent = "detcd-client-agent"
)
