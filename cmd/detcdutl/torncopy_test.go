package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/server"
)

// The steps of "Recover from a torn copy" save all that was written before the copy began.
func TestTornCopy_IsRecoveredAsDocumented(t *testing.T) {
	suite.Long(t, suite.RealTime)
	page, err := os.ReadFile("../../docs/corruption.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Recover from a torn copy\n")
	command := regexp.MustCompile(`(?m)^ +detcdutl (.*) DIR$`).FindStringSubmatch(section)
	if command == nil {
		t.Fatal("the section has no command")
	}
	const segment = "member/wal/wal-0000000000000001.seg"
	s, source := running(t)
	var early []byte
	during(t, s, func(ctx context.Context, c *clientv3.Client) error {
		if err := putKeys(ctx, c, 0, 20); err != nil {
			return err
		}
		early, err = os.ReadFile(filepath.Join(source, segment))
		return errors.Join(err, putKeys(ctx, c, 20, 40))
	})
	end := len(bytes.TrimRight(early, "\x00"))

	// cp has read the first bytes of the segment early, and everything else late.
	for name, test := range map[string]struct {
		readEarly int
		damaged   bool
	}{
		"the WAL ends early": {readEarly: written},
		"the WAL has a hole": {readEarly: end + 512, damaged: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := copyOf(t, source)
			f, err := os.OpenFile(filepath.Join(dir, segment), os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			_, err = f.Write(early[:test.readEarly])
			if err := errors.Join(err, f.Close()); err != nil {
				t.Fatal(err)
			}
			if s, err := server.Start(configFor(dir)); err == nil {
				_ = s.Close(context.Background())
				t.Fatal("a torn copy starts")
			}
			_, err = run(append(strings.Fields(command[1]), dir)...)
			if (err != nil) != test.damaged {
				t.Fatalf("%s: error %v", command[1], err)
			}
			if test.damaged {
				dir = follow(t, err.Error())
			}
			expectKeys(t, dir, 20)
		})
	}
}
