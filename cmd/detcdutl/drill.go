package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/cmd/internal/backups"
	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/offline"
)

const drillHelp = `

With --endpoints, run a restore drill instead: rebuild the cluster's current state from the
bucket, and compare its keys, leases, users and roles with the cluster's. Only the last full
backup and the log after it are read. The exit code is 1 if the backup is outdated, damaged or
another cluster's. The drill needs the root role. As in etcdctl, ETCDCTL_* variables can set the
TLS, user and timeout flags. ETCDCTL_ENDPOINTS is ignored.`

// drillPollInterval is the time between two requests to the cluster.
const drillPollInterval = 500 * time.Millisecond

// drill holds the flags of a restore drill.
type drill struct {
	source      *backups.Source
	cluster     clusterClient
	wait        time.Duration
	metricsFile string
}

// addDrill makes --endpoints turn the verify command into a restore drill.
func addDrill(c *cobra.Command, source *backups.Source, p *printer) {
	d := &drill{source: source}
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.AddFlagSet(d.cluster.newFlags())
	f.Var(parse.DurationFlag(&d.wait, time.Minute), "wait",
		"how long to wait for the latest writes to be uploaded, or for an unavailable cluster")
	f.StringVar(&d.metricsFile, "metrics-file", "",
		"Prometheus text `file` that records the time of the last success")
	var names []string
	f.VisitAll(func(flag *pflag.Flag) {
		flag.Usage = "with --endpoints: " + flag.Usage
		names = append(names, flag.Name)
	})
	c.Flags().AddFlagSet(f)
	c.Flags().StringSliceVar(&d.cluster.endpoints, "endpoints", nil,
		"run a restore drill against the cluster with these comma-separated endpoints")
	c.Long += drillHelp
	verify := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if c.Flags().Changed("endpoints") {
			return d.run(args[0], p, c.ErrOrStderr())
		}
		if unused := changedFlags(c.Flags(), names...); len(unused) > 0 {
			return fmt.Errorf("--%s needs --endpoints", unused[0])
		}
		return verify(c, args)
	}
}

// drillResult is the JSON output of a drill.
type drillResult struct {
	OK       bool   `json:"ok"`
	Series   string `json:"series,omitempty"`
	Entry    uint64 `json:"entry,omitempty"`
	Revision int64  `json:"revision,omitempty"`
	Error    string `json:"error,omitempty"`
}

func (d *drill) run(url string, p *printer, stderr io.Writer) error {
	if err := (&printer{io.Discard, p.format}).print(show.Custom("", nil)); err != nil {
		return err
	}
	// The file comes first, so that the alert fires even if every drill is killed.
	if _, err := os.Stat(d.metricsFile); errors.Is(err, fs.ErrNotExist) {
		if err := d.writeMetric(0); err != nil {
			return err
		}
	}
	series, point, err := d.compare(url, stderr)
	result := drillResult{OK: err == nil, Series: series, Entry: point.Index,
		Revision: point.Revision}
	text := ""
	if series != "" {
		text = fmt.Sprintf("This cluster's backups are --series %s\n", series)
	}
	if err != nil {
		result.Error = err.Error()
		err = fmt.Errorf("the restore drill failed: %w", err)
	} else {
		text += fmt.Sprintf("Restored %v.\nKeys, leases, users and roles match the cluster.\n", point)
		err = d.writeMetric(time.Now().Unix())
	}
	return errors.Join(err, p.print(show.Custom(text, result)))
}

func (d *drill) compare(url string, stderr io.Writer) (series string, _ archive.Point, _ error) {
	if err := d.cluster.configure(); err != nil {
		return "", archive.Point{}, err
	}
	defer d.cluster.disconnect()
	b, closeBucket, err := d.source.Open(url, stderr)
	if err != nil {
		return "", archive.Point{}, err
	}
	defer closeBucket()
	var waited time.Duration // excludes listings and replays, which may take hours
	return offlinedir.RunDrill(&offline.Drill{
		Bucket: b,
		Open:   func(c *archive.Catalog) (*offline.BucketReader, func()) { return backups.WithProgress(b, c) },
		Sample: func() (*inspectpb.BackupState, error) {
			state, err := d.cluster.backupState(d.wait, b.Stderr.ReportRetry)
			if err == nil && d.source.Series != "" && d.source.Series != state.GetSeries() {
				err = errors.New("omit --series: a drill reads the cluster's series, which is another")
			}
			return state, err
		},
		Wait: func() bool {
			if waited >= d.wait {
				return false
			}
			if waited == 0 {
				fmt.Fprintf(b.Stderr, "Waiting up to %v for the cluster's next upload\n", d.wait)
			}
			time.Sleep(drillPollInterval)
			waited += drillPollInterval
			return true
		},
	})
}

const drillMetric = "detcd_backup_drill_last_success_timestamp_seconds"

// writeMetric replaces the metrics file, if one was requested. The node exporter may read it at any
// time, and as another user.
func (d *drill) writeMetric(unixSeconds int64) error {
	if d.metricsFile == "" {
		return nil
	}
	f, err := os.CreateTemp(filepath.Dir(d.metricsFile), ".drill-*.tmp")
	if err == nil {
		defer os.Remove(f.Name())
		_, err = fmt.Fprintf(f, "# HELP %[1]s Time of the last successful restore drill, or 0.\n"+
			"# TYPE %[1]s gauge\n%[1]s %[2]d\n", drillMetric, unixSeconds)
		err = errors.Join(err, f.Chmod(0o644), f.Sync(), f.Close())
	}
	if err == nil {
		err = os.Rename(f.Name(), d.metricsFile)
	}
	if err != nil {
		return fmt.Errorf("write --metrics-file: %w", err)
	}
	return nil
}
