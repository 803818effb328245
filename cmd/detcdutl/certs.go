package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/detcd/detcd/cmd/internal/certs"
)

// afterFirstCAs is all that tells a first run from a renewal in the wrong directory.
const afterFirstCAs = "Created new CAs. If the cluster already has a CA, these files would lock " +
	"out its clients: check the path, or see docs/security.md#keep-an-existing-ca."

// afterPhase says what the operator does after each phase of a CA rotation.
var afterPhase = map[certs.Phase]string{
	certs.Begin: "The old and the new CAs are trusted. Copy the files to all members and clients, " +
		"and restart the clients. Then run --rotate-ca=switch.",
	certs.Switch: "The new CAs have signed all certificates. Copy the files to all members and " +
		"clients. Then run --rotate-ca=finish.",
	certs.Finish: "Only the current CAs are trusted. Copy the files to all members and clients, " +
		"and restart the clients.",
}

// certsCommand creates and renews a cluster's certificates.
func certsCommand(out io.Writer) *cobra.Command {
	var r certs.Request
	c := &cobra.Command{
		Use:   "certs DIR",
		Short: "Create or renew a cluster's CAs, certificates and TLS settings",
		Long: `Create or renew the certificates of the named members and clients in DIR. Without names, renew
all. The first run creates one CA for peers and one for clients. Only --rotate-ca replaces them.

  DIR/ca/             the CAs. Keep them private, and back them up
  DIR/members/NAME/   the member's /etc/detcd. member.env has its settings, and client.env those of
                      a shell on it. Its certificates authenticate no user
  DIR/clients/NAME/   a client's certificate. client.env has the settings to use it in place

An ADDRESS is a DNS name, an IP address or a URL. List all at which the member is reached, and from
which it connects to peers. Loopback is always included. The first is its endpoint in client.env,
with port 2379 if it has none or 2380. --member also takes the value of --initial-cluster.

A renewal keeps the key, and overwrites the settings. To get a new key, delete the old one. To stop
renewing a member or client, delete its directory; that does not revoke its certificate.

See docs/security.md.`,
		Example: `  detcdutl certs pki --member m1=10.0.0.1,m2=10.0.0.2,m3=10.0.0.3 --client root
  detcdutl certs pki --member m4=m4.example.com,10.0.0.4
  detcdutl certs pki`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := checkCertsArguments(c, args[0], r); err != nil {
				return err
			}
			r.Now = time.Now()
			result, err := certs.Update(args[0], r)
			if err != nil {
				return err
			}
			for _, i := range result.Issued {
				printIssued(out, args[0], i)
			}
			if result.FirstCAs {
				fmt.Fprintln(out, afterFirstCAs)
			}
			if r.Rotate != "" {
				fmt.Fprintln(out, afterPhase[r.Rotate])
			}
			return nil
		},
	}
	flags := c.Flags()
	flags.StringArrayVar(&r.Members, "member", nil,
		"members and their addresses, as `NAME=ADDRESS[,ADDRESS...]` (repeatable)")
	flags.StringSliceVar(&r.Clients, "client", nil,
		"a client whose certificate authenticates the user `NAME` (repeatable)")
	flags.StringSliceVar(&r.AnonymousClients, "anonymous-client", nil,
		"a client whose certificate names no user, in DIR/anonymous-clients/`NAME`; "+
			"for JSON clients and the gRPC proxy (repeatable)")
	flags.IntVar(&r.Days, "days", 365, "validity of the certificates that this run issues")
	flags.StringVar((*string)(&r.Rotate), "rotate-ca", "",
		"run a `PHASE` of the CAs' rotation: begin, switch or finish")
	return c
}

// checkCertsArguments refuses the empty value of an unset shell variable, which would mean the
// current directory, or a renewal of all certificates.
func checkCertsArguments(c *cobra.Command, dir string, r certs.Request) error {
	if dir == "" {
		return errors.New("DIR is empty")
	}
	for flag, length := range map[string]int{"client": len(r.Clients),
		"anonymous-client": len(r.AnonymousClients), "rotate-ca": len(r.Rotate)} {
		if length == 0 && c.Flags().Changed(flag) {
			return fmt.Errorf("--%s is empty", flag)
		}
	}
	return nil
}

func printIssued(out io.Writer, dir string, i certs.Issued) {
	line := filepath.Join(dir, i.Dir) + ": valid"
	if len(i.Hosts) > 0 {
		line += " for " + strings.Join(i.Hosts, ", ")
	}
	line += " until " + i.Expires.UTC().Format(time.DateOnly)
	if i.LimitedByCA {
		line += ", when the CA expires: see docs/security.md#rotate-the-ca"
	}
	fmt.Fprintln(out, line)
}
