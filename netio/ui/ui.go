// Package ui serves the web UI's files, and decodes the values that it posts. The files in
// directory dist are built from the sources in directory page. The web UI gets all its data from
// the JSON gateway at the same address, so it has no permissions of its own.
//
// Concurrency: a handler serves requests concurrently.
package ui

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"strings"
	"sync"
)

// Path is the web UI's URL path. The web UI expects the API one level above.
const Path = "/ui/"

//go:embed dist
var dist embed.FS

// contentSecurityPolicy allows only the web UI's own files and server. A stored value cannot become
// a script, even if the web UI has an injection bug.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// file is a static file, ready to serve.
type file struct {
	contentType, etag string
	plain, gzipped    []byte
}

// files returns the static files by path. They are compressed on first use.
var files = sync.OnceValue(func() map[string]*file {
	all := map[string]*file{}
	err := fs.WalkDir(dist, "dist", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		plain, err := dist.ReadFile(name)
		if err != nil {
			return err
		}
		sum := sha256.Sum256(plain)
		all[strings.TrimPrefix(name, "dist/")] = &file{
			contentType: contentTypeOf(name), etag: `"` + hex.EncodeToString(sum[:8]) + `"`, plain: plain, gzipped: compress(plain),
		}
		return nil
	})
	if err != nil { // the files are embedded
		panic(err)
	}
	return all
})

// contentTypeOf does not rely on the system's MIME table, which may be wrong for .js.
func contentTypeOf(name string) string {
	switch ext := path.Ext(name); ext {
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	default:
		return mime.TypeByExtension(ext)
	}
}

func compress(plain []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // the level is valid
	_, _ = w.Write(plain)                                 // a bytes.Buffer cannot fail
	_ = w.Close()
	return b.Bytes()
}

// Handler serves the web UI under Path.
func Handler() http.Handler {
	decoder := newDecoder()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, hasPrefix := strings.CutPrefix(r.URL.Path, Path)
		if hasPrefix && name == decodeName {
			decoder.ServeHTTP(w, r)
			return
		}
		if name == "" {
			name = "index.html"
		}
		f := files()[name]
		if !hasPrefix || f == nil {
			http.NotFound(w, r)
			return
		}
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
			return
		}
		f.serve(w, r, strings.HasPrefix(name, "assets/"))
	})
}

// serve sends the file. A file with a content hash in its name is immutable.
func (f *file) serve(w http.ResponseWriter, r *http.Request, immutable bool) {
	h := w.Header()
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin") // with no-referrer, a POST's Origin may be null
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-cache")
	if immutable {
		h.Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	h.Set("Content-Type", f.contentType)
	h.Set("ETag", f.etag)
	h.Add("Vary", "Accept-Encoding")
	if r.Header.Get("If-None-Match") == f.etag {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	body := f.plain
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
		body = f.gzipped
	}
	if r.Method == http.MethodHead {
		return
	}
	_, _ = w.Write(body) // fails only if the client is gone
}
