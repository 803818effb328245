package certs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Phase is a step of a CA rotation. Its files must reach all members and clients before the next
// begins. Repeating a phase does not advance the rotation.
type Phase string

// The phases, in order.
const (
	Begin  Phase = "begin"  // new CAs are trusted too
	Switch Phase = "switch" // they sign all certificates
	Finish Phase = "finish" // the old CAs are no longer trusted
)

// The directories of the CAs.
const (
	signingDir = "ca"
	nextDir    = "ca.next"
	oldDir     = "ca.old"
	retiredDir = "ca.retired"
)

// prepareCAs creates the first CAs, or moves them to the phase that r asks for.
func prepareCAs(dir string, all []*holder, r Request) error {
	signing := filepath.Join(dir, signingDir)
	next := filepath.Join(dir, nextDir)
	old := filepath.Join(dir, oldDir)
	hasTrust := func(h *holder) bool { return exists(filepath.Join(dir, h.dir(), clientCA+".pem")) }
	switch {
	case r.Rotate == Switch && exists(next):
		return switchCAs(signing, next, old, r.Now)
	case !exists(signing) && exists(old):
		return errors.New("a rotation was interrupted: repeat --rotate-ca=switch")
	case !exists(signing) && (r.Rotate != "" || slices.ContainsFunc(all, hasTrust)):
		return fmt.Errorf("%s is missing: restore it. For a new cluster, use a new directory", signing)
	case !exists(signing):
		return createCAs(signing, r.Now)
	case r.Rotate == Begin && exists(old):
		return errors.New("the last rotation is not finished: run --rotate-ca=finish first")
	case r.Rotate == Begin && !exists(next):
		return createCAs(next, r.Now)
	case r.Rotate == Switch && !exists(old):
		return errors.New("there are no new CAs: run --rotate-ca=begin first")
	case r.Rotate == Finish && exists(next):
		return errors.New("the new CAs have signed nothing yet: run --rotate-ca=switch first")
	case r.Rotate == Finish && exists(old):
		return retireCAs(dir, all)
	}
	return nil
}

// createCAs creates the directory target with both CAs, or not at all.
func createCAs(target string, now time.Time) error {
	tmp := target + ".tmp"
	if err := os.RemoveAll(tmp); err != nil {
		return err
	}
	for _, name := range []string{clientCA, peerCA} {
		files, err := newCA(filepath.Join(tmp, name), name, now)
		if err != nil {
			return err
		}
		for _, f := range files {
			if err := f.write(); err != nil {
				return err
			}
		}
	}
	return rename(tmp, target)
}

func switchCAs(signing, next, old string, now time.Time) error {
	for _, name := range []string{clientCA, peerCA} {
		if _, err := loadCA(filepath.Join(next, name), now); err != nil {
			return fmt.Errorf("%w. To begin again, delete %s", err, next)
		}
	}
	if exists(signing) { // or an interrupted run has renamed it
		if err := rename(signing, old); err != nil {
			return err
		}
	}
	return rename(next, signing)
}

// retireCAs keeps the old CAs' files, in case that they turn out to be needed.
func retireCAs(dir string, all []*holder) error {
	for _, h := range all {
		for _, l := range h.leaves() {
			ca, err := readCert(filepath.Join(dir, signingDir, l.ca+".pem"))
			if err != nil {
				return err
			}
			cert, err := readCert(filepath.Join(dir, h.dir(), l.name+".pem"))
			if err == nil && cert.CheckSignatureFrom(ca) != nil {
				return fmt.Errorf("%q has a certificate of an old CA: repeat --rotate-ca=switch", h.dir())
			}
		}
	}
	retired := filepath.Join(dir, retiredDir)
	if err := os.RemoveAll(retired); err != nil {
		return err
	}
	return rename(filepath.Join(dir, oldDir), retired)
}

// readTrusted returns the bundles of the CAs that are trusted in this phase, by name. It needs no
// key, so a rotation also replaces a CA whose key is lost.
func readTrusted(dir string) (map[string][]byte, error) {
	bundles := map[string][]byte{}
	owners := map[string]string{} // by public key
	for _, name := range []string{clientCA, peerCA} {
		// Oldest first, so that a switch does not change a bundle.
		for _, sub := range []string{oldDir, signingDir, nextDir} {
			if !exists(filepath.Join(dir, sub)) {
				continue
			}
			path := filepath.Join(dir, sub, name+".pem")
			certs, err := readCerts(path)
			if err != nil {
				return nil, fmt.Errorf("%w. Restore it; each member has a copy", err)
			}
			for _, cert := range certs {
				key := string(cert.RawSubjectPublicKeyInfo)
				if !cert.IsCA || owners[key] != "" && owners[key] != name {
					return nil, fmt.Errorf("%s must have only CAs, and peers and clients need "+
						"separate ones. Restore it; each member has a copy", path)
				}
				owners[key] = name
				bundles[name] = append(bundles[name], encodeCert(cert.Raw)...)
			}
		}
	}
	return bundles, nil
}
