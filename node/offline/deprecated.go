package offline

import "github.com/detcd/detcd/node"

// RestoredKeyPrefix has moved.
//
// Deprecated: Use node.RestoredKeyPrefix.
const RestoredKeyPrefix = node.RestoredKeyPrefix
