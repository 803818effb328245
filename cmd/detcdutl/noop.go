package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/coreos/go-semver/semver"
	"github.com/spf13/cobra"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/storage/datadir"
)

// These etcdutl commands do nothing in detcd. They exist because scripts call them.

// checkDataDir returns an error unless dataDir is a detcd data directory. It may be in use.
func checkDataDir(dataDir string) error {
	dir, err := disk.OpenReadOnly(dataDir, "")
	if errors.Is(err, disk.ErrLocked) || errors.Is(err, datadir.ErrWALLocation) {
		return nil
	}
	if err != nil {
		return err
	}
	return dir.Close()
}

func defragCommand(out io.Writer) *cobra.Command {
	var dataDir string
	c := &cobra.Command{
		Use:   "defrag --data-dir DIR",
		Short: "Do nothing (etcdutl compatibility): detcd needs no defragmentation",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if err := checkDataDir(dataDir); err != nil {
				return err
			}
			fmt.Fprintf(out, "There is nothing to defragment in %s: detcd reclaims space "+
				"automatically. Nothing was changed.\n", dataDir)
			return nil
		},
	}
	addDataDirFlag(c, &dataDir)
	return c
}

func migrateCommand(out io.Writer) *cobra.Command {
	var dataDir, target string
	c := &cobra.Command{
		Use:   "migrate --data-dir DIR --target-version X.Y",
		Short: "Do nothing (etcdutl compatibility): detcd needs no schema migration",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if err := checkTarget(target); err != nil {
				return exitCodeError{exitBadArgs, err}
			}
			if err := checkDataDir(dataDir); err != nil {
				return err
			}
			fmt.Fprintf(out, "There is nothing to migrate in %s: detcd's data format is "+
				"independent of the etcd version. Nothing was changed.\n", dataDir)
			return nil
		},
	}
	addDataDirFlag(c, &dataDir)
	c.Flags().StringVar(&target, "target-version", "", `version of etcd, "3.5" or later`)
	c.Flags().Bool("force", false, "ignored (etcdutl compatibility)")
	_ = c.MarkFlagRequired("target-version") // the flag exists
	return c
}

// checkTarget validates the version as etcdutl does, with its error messages.
func checkTarget(target string) error {
	if strings.Count(target, ".") != 1 {
		return fmt.Errorf(`wrong target version format, expected "X.Y", got %q`, target)
	}
	v, err := semver.NewVersion(target + ".0")
	if err != nil {
		return fmt.Errorf("failed to parse target version: %w", err)
	}
	if v.LessThan(semver.Version{Major: 3, Minor: 5}) {
		return fmt.Errorf(`target version %q not supported. Minimal "3.5"`, fmt.Sprintf("%d.%d", v.Major, v.Minor))
	}
	return nil
}

func addDataDirFlag(c *cobra.Command, dataDir *string) {
	c.Flags().StringVar(dataDir, "data-dir", "", "data directory of a stopped member, or a copy")
	// These calls fail only for unknown flags.
	_ = errors.Join(c.MarkFlagRequired("data-dir"), c.MarkFlagDirname("data-dir"))
}
