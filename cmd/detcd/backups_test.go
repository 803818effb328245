package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/netio/config"
)

func backupSettings(t *testing.T, args ...string) (config.Member, error) {
	t.Helper()
	o := newOptions()
	if err := o.parseCommandLine(args, io.Discard); err != nil {
		t.Fatal(err)
	}
	cfg, _, err := o.serverConfig()
	return cfg, err
}

func TestBackupFlags_OffDiffersFromUnset(t *testing.T) {
	for _, in := range everySource(values{"backup-to": "off"}) {
		cfg, err := in.load(t)
		if err != nil || !cfg.BackupOff {
			t.Errorf("%+v: BackupOff is %t, error %v", in, cfg.BackupOff, err)
		}
	}
	cfg, err := backupSettings(t)
	if err != nil || cfg.BackupOff {
		t.Errorf("by default, BackupOff is %t, error %v", cfg.BackupOff, err)
	}
}

func TestBackupFlags_OnlyOffEndsEncryption(t *testing.T) {
	const to = "--backup-to=file:///backups"
	for flag, want := range map[string]bool{"--backup-recipient=off": true, "--name=a": false} {
		cfg, err := backupSettings(t, to, flag)
		if err != nil || cfg.BackupRecipientsOff != want {
			t.Errorf("%s: BackupRecipientsOff is %t, error %v", flag, cfg.BackupRecipientsOff, err)
		}
	}
}

func TestBackupFlags_AreTaken(t *testing.T) {
	const key = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
	url := "file://" + filepath.ToSlash(t.TempDir())
	cfg, err := backupSettings(t, "--backup-to", url)
	if err != nil || cfg.BackupTo != url || cfg.BackupKeep != 7*24*time.Hour {
		t.Errorf("to %q for %v, error %v", cfg.BackupTo, cfg.BackupKeep, err)
	}
	cfg, err = backupSettings(t, "--backup-to", url, "--backup-keep=0", "--backup-recipient", key)
	if err != nil || cfg.BackupKeep != 0 || strings.Join(cfg.BackupRecipients, ",") != key {
		t.Errorf("for %q and %v, error %v", cfg.BackupRecipients, cfg.BackupKeep, err)
	}
}

// What settings refuses is never logged among the arguments.
func TestBackupFlags_AreRefusedWithoutTheirSecrets(t *testing.T) {
	to := "--backup-to=file://" + filepath.ToSlash(t.TempDir())
	for want, args := range map[string][]string{
		"--backup-keep needs --backup-to":      {"--backup-keep=1h"},
		"--backup-recipient needs --backup-to": {"--backup-recipient=HIDDEN"},
		"--backup-recipient":                   {to, "--backup-recipient=AGE-SECRET-KEY-1HIDDEN"},
		"--backup-to":                          {"--backup-to=s3://me:HIDDEN@bucket/prefix"},
	} {
		_, err := backupSettings(t, args...)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "HIDDEN") {
			t.Errorf("%q: got %v, want %q", args, err, want)
		}
	}
}

func TestBackupKeep_NumberInFile(t *testing.T) {
	const refused = -1
	for text, want := range map[string]time.Duration{
		"30": refused, "30.0": refused, "'30'": refused, "2592000": refused, "2592000000": refused,
		"0": 0, "30d": 720 * time.Hour, "3600000000000": time.Hour,
	} {
		o := newOptions()
		_, err := o.parseFile(tempFile(t, "backup-to: /b\nbackup-keep: "+text))
		if err == nil {
			err = o.validateDetcdFlags()
		}
		got := o.getDuration("backup-keep")
		if err != nil && strings.Contains(err.Error(), "30d") {
			got = refused
		}
		if got != want {
			t.Errorf("%s is %v, error %v; want %v", text, got, err, want)
		}
	}
}

func tempFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
