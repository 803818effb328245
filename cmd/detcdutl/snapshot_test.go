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

func TestSnapshotRestore_NamesAnotherFormat(t *testing.T) {
	for content, want := range map[string]string{
		"": "empty", "\x1f\x8b\x08": "gunzip", "\x28\xb5\x2f\xfd": "unzstd",
		"age-encryption.org/v1\n": "age --decrypt",
	} {
		file := vacant(t)
		succeed(t, os.WriteFile(file, []byte(content), 0o600))
		mentions(t, refuses(t, "snapshot restore --data-dir", vacant(t), file), "missing hash", want)
		mentions(t, refuses(t, "snapshot restore --skip-hash-check --data-dir", vacant(t), file), want)
		mentions(t, refuses(t, "snapshot status", file), want)
	}
}
