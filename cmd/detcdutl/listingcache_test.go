package main

import (
	"fmt"
	"math"
	"reflect"
	"testing"

	"github.com/detcd/detcd/cmd/internal/backups"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

type listCounter struct {
	port.Bucket
	lists int
}

func (c *listCounter) List(prefix, after string, visit func(string, int64) bool) error {
	c.lists++
	return c.Bucket.List(prefix, after, visit)
}

// Each power loss leaves a series whose last segment has no note, and is not inherited.
func TestCatalogs_ManyPowerLossesTakeFewListings(t *testing.T) {
	const losses = 50
	b := world.New(1, nil).NewBucket()
	name := func(i uint64) string { return fmt.Sprintf("s%03d", i) }
	at := func(index uint64) archive.Point {
		return archive.Point{Index: index, Revision: int64(index), UnixMs: int64(index) * 1000}
	}
	add := func(name string) { b.Set(name, []byte("x")) }
	add(archive.Object{History: name(0), Kind: archive.FullBackup, Point: at(1), ID: 1}.Name())
	for i := uint64(1); i <= losses; i++ {
		add(archive.Marker{History: name(i), Index: i, Follows: name(i - 1), Inherited: i}.Name())
		for _, end := range []uint64{i + 1, i + 2} {
			add(archive.Object{History: name(i), Kind: archive.Log, First: end, Point: at(end),
				Prev: end - 1, ID: end}.Name())
		}
	}
	counted := &listCounter{Bucket: b}
	catalogs, err := backups.AllCatalogs(counted, math.MaxUint64)
	succeed(t, err)
	_, err = backups.OutlineAll(counted, archive.Catalog{})
	succeed(t, err)
	if len(catalogs) != losses+1 || counted.lists > 20*losses {
		t.Errorf("%d series took %d listings", len(catalogs), counted.lists)
	}
	for _, got := range catalogs {
		want, err := archive.ListFrom(b, got.History, math.MaxUint64)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("the catalog is %v, want %v, error %v", got, want, err)
		}
	}
}
