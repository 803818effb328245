package main

import "github.com/spf13/cobra"

// backupCommand groups the commands for continuous backups.
func backupCommand(p *printer) *cobra.Command {
	c := &cobra.Command{Use: "backup <subcommand>", Short: "List or verify the backups in a bucket"}
	c.AddCommand(backupListCommand(p), backupVerifyCommand(p))
	return c
}
