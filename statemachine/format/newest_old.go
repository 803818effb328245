//go:build detcd_oldformat

package format

const newest = Findings - 1
