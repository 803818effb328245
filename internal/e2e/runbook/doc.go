// Package runbook runs the runbooks of docs/ as printed, on real clusters with TLS, users and a
// writing client. It needs Linux and bash. `make runbooks` runs all of them.
//
// Every run ends with the same check: there is one cluster, every member has every acknowledged
// write (except for any loss that the runbook documents), the hashes are equal, authentication is
// still on, and a newly added member gets all data.
//
// # Writing a runbook
//
// A runbook is the numbered list under a heading. A test opens it as "page.md#anchor", and fails
// unless it completes every step, in order. A runbook must work after any other:
// TestChain runs them in sequence on one cluster.
//
//   - A step's commands are indented by seven spaces, and run in bash with -e and pipefail. A
//     backslash continues a line. A command starting with "! " must fail. Inline code is not run.
//   - An operator's shell has no -e, so join the commands with &&.
//   - A fenced block in a step is its expected output. Each line must be part of a different output
//     line, in any order. "…" matches anything; a number or an ID matches any number or ID.
//   - A step without commands is carried out by the test, with [Step.Do].
//   - Placeholders are whole words. NAME and ADDRESS are the machine's; see [Runbook.Fill].
//
// # Machines
//
// The machines m1, m2, … have the addresses 10.0.0.1, 10.0.0.2, …, which are mapped to loopback
// addresses of the run. 127.0.0.1 is the machine itself. Paths such as /etc and /var are mapped to
// a directory per machine, and /mnt to a shared one. This is text substitution, not a sandbox.
//
// Each machine has one shell session, in which the ETCDCTL_ variables name the cluster and the user
// root. /etc/detcd holds ca.pem, and a .pem and a .key for member, client (no user) and root.
// session.bash fakes systemctl, journalctl, ssh, scp and chown. A unit runs the program of its name
// with the settings in /etc/default/UNIT, or another [Layout]. As with Type=notify, a start waits
// until the member is ready. Nothing is restarted automatically. Of systemd's drop-ins, only etcd's
// stub has an effect. [Machine.Mount] adds a disk, and needs root.
//
// # Environment
//
// DETCD_RUNBOOKS=all adds the long and the interrupted runs. DETCD_RUNBOOK_BIN names a directory
// with prebuilt detcd, detcdctl and detcdutl.
package runbook
