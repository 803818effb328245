package main

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/detcd/detcd/cmd/internal/backups"
)

// fromFlags select a backup that a command reads in place of the cluster's revision history. They
// have detcdutl's names.
type fromFlags struct {
	from          string
	source        backups.Source
	skipHashCheck bool
	// ofBucket, ofFile and ofEither have the flags that need such a --from.
	ofBucket, ofFile, ofEither *pflag.FlagSet
	// bucket is set by check, unless from is a file.
	bucket string
}

// register adds the flags to a command, and with them those that addOwn defines.
func (f *fromFlags) register(c *cobra.Command, addOwn func(ofBucket, ofEither *pflag.FlagSet)) {
	c.Flags().StringVar(&f.from, "from", "",
		"read a `backup`: the members' --backup-to, or a snapshot file of detcd or etcd")
	f.ofBucket = pflag.NewFlagSet("--from BUCKET", pflag.ContinueOnError)
	f.ofFile = pflag.NewFlagSet("--from FILE", pflag.ContinueOnError)
	f.ofEither = pflag.NewFlagSet("--from", pflag.ContinueOnError)
	f.source.AddReadFlags(f.ofBucket)
	f.ofFile.BoolVar(&f.skipHashCheck, "skip-hash-check", false,
		"ignore a missing or wrong integrity hash (required for a copy of etcd's member/snap/db)")
	addOwn(f.ofBucket, f.ofEither)
	for _, set := range []*pflag.FlagSet{f.ofBucket, f.ofFile, f.ofEither} {
		set.VisitAll(func(flag *pflag.Flag) { flag.Usage = "with " + set.Name() + ": " + flag.Usage })
		c.Flags().AddFlagSet(set)
	}
}

// check finds out what --from is, and rejects the flags that would have no effect.
func (f *fromFlags) check(c *cobra.Command) (err error) {
	// With an unset shell variable, restore would delete the keys that --from keeps.
	if c.Flags().Changed("from") && f.from == "" {
		return badArgs("--from needs a bucket or a snapshot file")
	}
	location, isBucket := backups.Location(f.from)
	unused := []*pflag.FlagSet{f.ofBucket}
	switch {
	case isBucket:
		f.bucket = location
		unused = []*pflag.FlagSet{f.ofFile}
	case f.from == "":
		unused = append(unused, f.ofFile, f.ofEither)
	case strings.Contains(f.from, "://"):
		return badArgs("--from takes an s3:// or file:// URL, or a path")
	}
	for _, set := range unused {
		set.VisitAll(func(flag *pflag.Flag) {
			if flag.Changed {
				err = badArgs("--%s needs %s", flag.Name, set.Name())
			}
		})
	}
	return err
}

// loadFile reads the snapshot file. The caller closes the state.
func (a *app) loadFile(f *fromFlags) (*backups.State, error) {
	progress := a.startProgress(func() string { return "reading " + f.from })
	defer progress.stop()
	return backups.LoadFile(f.from, f.skipHashCheck)
}
