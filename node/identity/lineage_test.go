package identity

import (
	"errors"
	"reflect"
	"testing"

	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
)

var record = Record{Disk: 7, Genesis: SingleMemberGenesis(1, 7, 0), Final: true}

func written(t *testing.T, r Record) [2]*world.Disk {
	t.Helper()
	disks := [2]*world.Disk{world.NewDisk(), world.NewDisk()}
	if err := Write(disks[0], disks[1], r); err != nil {
		t.Fatal(err)
	}
	return disks
}

func TestRead_NeedsOneIntactCopy(t *testing.T) {
	for at := range int64(len(record.encode())) {
		for first := range 2 {
			disks := written(t, record)
			disks[first].Corrupt(Name, at, 1)
			found, err := Read(disks[0], disks[1])
			if err != nil || !found.Degraded || !reflect.DeepEqual(found.Record, record) {
				t.Fatalf("with byte %d of copy %d damaged: %+v, %v", at, first, found, err)
			}
			disks[1-first].Corrupt(Name, at, 1)
			if _, err := Read(disks[0], disks[1]); !errors.Is(err, wal.ErrCorrupt) {
				t.Fatalf("with byte %d of both copies damaged: %v", at, err)
			}
		}
	}
}

func TestRead_ComparesTheCopies(t *testing.T) {
	older := written(t, Record{Disk: 7})
	newer := written(t, record)
	other := written(t, Record{Disk: 8, Final: true})
	if found, err := Read(newer[0], newer[1]); err != nil || found.Degraded || !found.Exists {
		t.Errorf("equal copies: %+v, %v", found, err)
	}
	if found, err := Read(newer[0], older[1]); err != nil || !found.Final || !found.Degraded {
		t.Errorf("after a crash between the copies: %+v, %v", found, err)
	}
	stray := written(t, Record{Disk: 9, Genesis: SingleMemberGenesis(1, 9, 0)})
	if found, err := Read(newer[0], stray[1]); err != nil || found.Disk != 7 || !found.Degraded {
		t.Errorf("beside the pledge of another directory: %+v, %v", found, err)
	}
	if _, err := Read(other[0], newer[1]); !errors.Is(err, wal.ErrCorrupt) {
		t.Errorf("copies of two directories: %v", err)
	}
	if found, err := Read(world.NewDisk(), world.NewDisk()); err != nil || found.Exists {
		t.Errorf("no copy: %+v, %v", found, err)
	}
}
