// Package certs creates and renews the CAs, certificates and TLS settings of a cluster. One
// directory holds all state:
//
//	ca/                       ca.pem and ca.key for the client port; peer-ca.pem and peer-ca.key
//	ca.next/, ca.old/         during a rotation, CAs that are trusted but do not sign
//	ca.retired/               the CAs from before the last rotation, which nothing trusts
//	members/NAME/             a member's /etc/detcd
//	clients/NAME/             a client whose certificate names the user NAME
//	anonymous-clients/NAME/   a client whose certificate names no user
//
// The CAs change only by renaming a complete directory, and all else is derived from them and from
// the directories' names. So repeating an interrupted update completes it.
//
// The package does not copy files to other machines, and does not revoke certificates.
//
// Concurrency: an update locks the directory, and fails if another has locked it.
package certs

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
)

// maxDays keeps a validity within the range of time.Duration.
const maxDays = 36500

// Request says which certificates to issue. If it has no name and no Rotate, all are renewed.
type Request struct {
	// Members are lists such as "m1=10.0.0.1,m1.example.com,m2=https://10.0.0.2:2380".
	Members                   []string
	Clients, AnonymousClients []string
	Rotate                    Phase
	// Days is the validity of the certificates, from Now. Their CA's expiry limits it.
	Days int
	Now  time.Time
}

// Result describes what an update did.
type Result struct {
	// FirstCAs is set if the directory had no CAs, so no running cluster trusts its certificates.
	FirstCAs bool
	Issued   []Issued
}

// Issued describes the new certificates of a member or client.
type Issued struct {
	Dir string // relative to the directory of the update
	// Hosts are a member's names and addresses, other than loopback.
	Hosts   []string
	Expires time.Time
	// LimitedByCA is set if Expires is earlier than requested.
	LimitedByCA bool
}

// Update carries out r in dir, and brings all settings and trusted CAs there up to date.
func Update(dir string, r Request) (*Result, error) {
	named, err := r.validate()
	if err != nil {
		return nil, err
	}
	if len(r.Members) == 0 && !exists(filepath.Join(dir, string(members))) {
		return nil, fmt.Errorf("%s has no members: check the path. For a new cluster, pass --member "+
			"NAME=ADDRESS. If yours already has a CA, see docs/security.md#keep-an-existing-ca", dir)
	}
	dir, err = filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	if err := syncDir(dir); err != nil {
		return nil, err
	}
	lock, err := fileutil.TryLockFile(filepath.Join(dir, ".lock"), os.O_CREATE|os.O_WRONLY, 0o600)
	if errors.Is(err, fileutil.ErrLocked) {
		return nil, fmt.Errorf("another process is updating %s: retry when it has exited", dir)
	}
	if err != nil {
		return nil, err
	}
	defer lock.Close()

	all, err := loadHolders(dir, named)
	if err != nil {
		return nil, err
	}
	firstCAs := r.Rotate == "" && !exists(filepath.Join(dir, signingDir))
	if err := prepareCAs(dir, all, r); err != nil {
		return nil, err
	}
	renewAll := r.Rotate == Switch || r.Rotate == "" && len(named) == 0
	files, issued, err := plan(dir, all, r, renewAll)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		if err := f.write(); err != nil {
			return nil, fmt.Errorf("%w. Fix the cause, and repeat the command", err)
		}
	}
	return &Result{FirstCAs: firstCAs, Issued: issued}, nil
}

// validate checks r, and returns the members and clients that it names.
func (r Request) validate() ([]*holder, error) {
	if r.Days < 1 || r.Days > maxDays {
		return nil, fmt.Errorf("--days must be from 1 to %d", maxDays)
	}
	if !slices.Contains([]Phase{"", Begin, Switch, Finish}, r.Rotate) {
		return nil, fmt.Errorf("--rotate-ca must be begin, switch or finish, not %q", r.Rotate)
	}
	return parseHolders(r)
}

// plan returns the files to write, in order. It writes nothing, so an unusable CA changes no file.
func plan(dir string, all []*holder, r Request, renewAll bool) ([]file, []Issued, error) {
	trusted, err := readTrusted(dir)
	if err != nil {
		return nil, nil, err
	}
	var files []file
	var issued []Issued
	for _, h := range all {
		own := filepath.Join(dir, h.dir())
		public := h.settings(own, all)
		for _, l := range h.leaves() {
			public[l.ca+".pem"] = trusted[l.ca]
		}
		for _, name := range slices.Sorted(maps.Keys(public)) {
			files = append(files, file{path: filepath.Join(own, name), content: public[name]})
		}
		if !h.named && !renewAll {
			continue
		}
		wanted := r.Now.Add(time.Duration(r.Days) * day)
		result := Issued{Dir: h.dir(), Hosts: h.hosts(), Expires: wanted}
		for _, l := range h.leaves() {
			ca, err := loadCA(filepath.Join(dir, signingDir, l.ca), r.Now)
			if err != nil {
				return nil, nil, err
			}
			if ca.cert.NotAfter.Before(result.Expires) {
				result.Expires = ca.cert.NotAfter
				result.LimitedByCA = true
			}
			pair, err := ca.issue(filepath.Join(own, l.name), l.template, r.Now, result.Expires)
			if err != nil {
				return nil, nil, err
			}
			files = append(files, pair...)
		}
		issued = append(issued, result)
	}
	return files, issued, nil
}
