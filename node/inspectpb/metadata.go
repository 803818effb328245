package inspectpb

// Keys of the gRPC metadata that detcd's own programs send. etcd ignores them, and none grants a
// permission.
const (
	// MetadataAcceptStale, with any value, requests a snapshot of the member's state as it is.
	MetadataAcceptStale = "detcd-accept-stale"
	// MetadataClientAgent has the user-agent of a proxy's client, as gRPC sends the proxy's own.
	MetadataClientAgent = "detcd-client-agent"
)
