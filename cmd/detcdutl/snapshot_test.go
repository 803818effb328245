package main

import (
	"crypto/sha256"
	"os"
	"testing"

	"github.com/detcd/detcd/netio/disk/disktest"
)

func TestSnapshotStatus_ChecksTheHashIfThereIsOne(t *testing.T) {
	whole, file := disktest.Backup(t), vacant(t)
	content, err := os.ReadFile(whole)
	succeed(t, err)
	database := content[:len(content)-sha256.Size]
	succeed(t, os.WriteFile(file, database, 0o600))
	mentions(t, says(t, "snapshot status", file), says(t, "snapshot status", whole), "no SHA-256")

	database[len(database)-1] ^= 1 // the structure stays valid
	succeed(t, os.WriteFile(file, content, 0o600))
	mentions(t, refuses(t, "snapshot status", file), file, "expected sha256")
}
