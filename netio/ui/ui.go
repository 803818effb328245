// Package ui is the page that shows a cluster in a browser. It hands out files, which are built
// from the folder page and lie in dist, and decodes values that the page posts. The page asks the
// JSON gateway of the same address for all that it shows, so it has no rights of its own.
//
// Concurrency: a handler serves any number of requests at a time.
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

// Path is where the page is served. It asks for the API one level above.
const Path = "/ui/"

//go:embed dist
var dist embed.FS

// contentSecurityPolicy has the browser refuse everything but the page's own files and its own server: text that
// somebody stored as a value can't become a script, even if the page had a hole.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// file is one file of the page as it is sent.
type file struct {
	contentType, etag string
	plain, gzipped    []byte
}

// files are all files of the page by their path. They are packed when somebody first looks.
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
	if err != nil { // the files are part of the program
		panic(err)
	}
	return all
})

// contentTypeOf does not ask the machine's own table first, which may say anything of .js.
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
	w, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // the level is a valid one
	_, _ = w.Write(plain)                                 // to memory: it can't fail
	_ = w.Close()
	return b.Bytes()
}

// Handler serves the page below Path.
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

// serve sends the file. One that is named after what it holds never changes.
func (f *file) serve(w http.ResponseWriter, r *http.Request, immutable bool) {
	h := w.Header()
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "no-referrer")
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
	_, _ = w.Write(body) // who no longer listens has gone
}
