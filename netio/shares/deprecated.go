package shares

import "github.com/detcd/detcd/node/serve"

// Queue has moved.
//
// Deprecated: Use serve.Queue.
type Queue = serve.Queue
