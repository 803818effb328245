//go:build detcd_oldformat

package format

const newest = Census - 1
