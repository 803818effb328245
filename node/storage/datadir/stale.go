package datadir

// StaleName is the metadata file in member/ which records that the member's data is missing or an
// old copy (package boot). By itself it is not data: a backup can be restored beside it.
const StaleName = "STALE"
