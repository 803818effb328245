//go:build detcd_oldformat

package format

const newest = Shadows - 1
