package charthook

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/cmd/internal/certs"
)

const validityDays = 365

// keyRequest is the key of the CAs' Secret that records the hosts and users last issued for.
const keyRequest = "request"

// Certificates selects what IssueCertificates issues.
type Certificates struct {
	// Hosts are the names of the one certificate that all members share.
	Hosts []string
	Users []string
	// Renew issues all certificates again. Otherwise only a change of the other fields does.
	Renew  bool
	Rotate certs.Phase
}

// IssueCertificates brings the release's Secrets up to date. NAME-ca holds the whole directory of
// package certs. It is written first and atomically, and all other Secrets are copies of its parts.
func (r *Release) IssueCertificates(ctx context.Context, c Certificates) error {
	pki, err := get[secret](ctx, r.api, "secrets/"+r.name+"-ca")
	if err != nil {
		return err
	}
	var files map[string][]byte
	if pki != nil {
		files = pki.Data
	} else {
		if err := r.checkNoCertificates(ctx); err != nil {
			return err
		}
		c.Rotate = "" // it was left in the values of an earlier release
	}
	request := fmt.Sprint(c.Hosts, c.Users, c.Rotate)
	if c.Renew || string(files[keyRequest]) != request {
		if files, err = issue(files, c); err != nil {
			return fmt.Errorf("the Secret %s-ca: %w", r.name, err)
		}
		files[keyRequest] = []byte(request)
		if err := r.writeSecret(ctx, "ca", pki, "Opaque", files); err != nil {
			return err
		}
	}

	// By the suffix of each Secret: its directory, its key pair, and the CAs that it trusts.
	copies := map[string][3]string{
		"server": {"members_all_", "member", "ca"},
		"peer":   {"members_all_", "peer", "peer-ca"},
		"client": {"anonymous-clients_client_", "client", "ca"},
	}
	for _, user := range c.Users {
		copies["user-"+user] = [3]string{"clients_" + user + "_", "client", "ca"}
	}
	for _, suffix := range slices.Sorted(maps.Keys(copies)) {
		dir, pair, ca := copies[suffix][0], copies[suffix][1], copies[suffix][2]
		old, err := get[secret](ctx, r.api, "secrets/"+r.name+"-"+suffix)
		if err == nil {
			err = r.writeSecret(ctx, suffix, old, "kubernetes.io/tls", map[string][]byte{
				"tls.crt": files[dir+pair+".pem"],
				"tls.key": files[dir+pair+".key"],
				"ca.crt":  files[dir+ca+".pem"],
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkNoCertificates keeps a lost Secret from replacing the CAs that members and clients trust.
func (r *Release) checkNoCertificates(ctx context.Context) error {
	server, err := get[secret](ctx, r.api, "secrets/"+r.name+"-server")
	if err != nil || server == nil {
		return err
	}
	return fmt.Errorf("the Secret %[1]s-ca is missing: restore it. For new CAs, which lock out all "+
		"clients until they restart, delete the Secret %[1]s-server and repeat the upgrade", r.name)
}

// writeSecret creates a Secret, or updates old if its data differs.
func (r *Release) writeSecret(ctx context.Context, suffix string, old *secret, kind string,
	data map[string][]byte) error {
	name := r.name + "-" + suffix
	if old == nil {
		r.logf("Creating the Secret %s.", name)
		labels := map[string]string{"app.kubernetes.io/name": r.name}
		created := secret{map[string]any{"name": name, "labels": labels}, kind, data}
		return r.api.call(ctx, http.MethodPost, "secrets", created, nil)
	}
	if maps.EqualFunc(old.Data, data, bytes.Equal) {
		return nil
	}
	r.logf("Updating the Secret %s.", name)
	return r.api.call(ctx, http.MethodPut, "secrets/"+name, secret{old.Metadata, old.Type, data}, nil)
}

// issue runs package certs on a Secret's files. Their names have "_" in place of "/".
func issue(files map[string][]byte, c Certificates) (map[string][]byte, error) {
	dir, err := os.MkdirTemp("", "pki")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	for key, content := range files {
		path := strings.ReplaceAll(key, "_", "/")
		if err := root.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return nil, err
		}
		if err := root.WriteFile(path, content, 0o600); err != nil {
			return nil, err
		}
	}
	_, err = certs.Update(dir, certs.Request{
		Members: []string{"all=" + strings.Join(c.Hosts, ",")},
		Clients: c.Users, AnonymousClients: []string{"client"},
		Rotate: c.Rotate, Days: validityDays, Now: time.Now(),
	})
	if err != nil {
		return nil, err
	}
	issued := map[string][]byte{}
	err = fs.WalkDir(root.FS(), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || path[0] == '.' || filepath.Ext(path) == ".env" {
			return err
		}
		issued[strings.ReplaceAll(path, "/", "_")], err = root.ReadFile(path)
		return err
	})
	return issued, err
}
