package statemachine

import (
	"io"

	"github.com/detcd/detcd/statemachine/format"
)

// RestoreKnown is Restore for a build that reads formats up to known.
//
// Deprecated: Use RestoreWith.
func RestoreKnown(r io.Reader, known format.Version) (*Machine, error) {
	return RestoreWith(r, known, Outside{})
}
