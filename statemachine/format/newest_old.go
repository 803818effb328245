//go:build detcd_oldformat

package format

const newest = BackupLinks - 1
