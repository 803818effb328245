package main

import (
	"fmt"

	"github.com/detcd/detcd/netio/server"
)

// validateBackups refuses flags that would leave somebody believing in backups that are not made.
// It comes before the arguments are logged: a URL or a key that is refused may hold a secret.
func (o options) validateBackups(cfg *server.Config) error {
	for _, name := range []string{"backup-keep", "backup-recipient", "backup-metadata-credentials"} {
		if cfg.BackupTo == "" && o[name].from != fromDefault {
			return fmt.Errorf("--%s needs --backup-to: without it, backups are disabled", name)
		}
	}
	return server.CheckBackups(cfg)
}
