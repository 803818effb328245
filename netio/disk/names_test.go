package disk

import (
	"github.com/detcd/detcd/node/storage/datadir"
)

// Names and functions of package datadir, as tests of a data directory on a real disk use them.
const (
	formatName   = datadir.FormatName
	memberName   = datadir.MemberName
	exchangeName = "exchange"
	readyName    = "READY"
	guardName    = "detcd.wal"
	guardText    = datadir.GuardText
)

var (
	ErrStockEtcd  = datadir.ErrStockEtcd
	ErrFormat     = datadir.ErrFormat
	ErrWALPlace   = datadir.ErrWALLocation
	ErrNote       = datadir.ErrNote
	ErrUnfinished = datadir.ErrUnfinished
)

func holdsLog(dir string) bool {
	at, ok := datadir.FindLog(System, dir)
	return ok && at == dir
}

func FindNotes(path string) string         { return datadir.FindNotes(System, path) }
func ReadNote(path string) (string, error) { return datadir.ReadNote(System, path) }
func WriteNote(path, text string) error    { return datadir.WriteNote(System, path, text) }
func WriteFile(path, text string) error    { return System.Write(path, text) }
