// Package etcddb reads and writes etcd's database file. `etcdctl snapshot save` downloads this
// file, `etcdutl snapshot restore` reads it, and etcd's data directory contains it. A Writer
// encodes a view, and a File decodes one.
//
// The format is bbolt's: named buckets, each a B+tree. The bbolt library needs a writable,
// memory-mapped file. A Writer instead streams the file from an immutable view: a first pass
// assigns the page ids, and a second writes the pages. So a backup uses bounded memory and no disk
// space, blocks no request, and runs unchanged in the simulator.
//
// A File validates all input, and reports the location of any corruption.
//
// # File format
//
// All numbers are little-endian, and the sizes below are in bytes. The page size is 4096, or
// another power of two. Content that does not fit continues in overflow pages.
//
//	page:    id 8 | flags 2 | count 2 | overflow pages 4 | content
//	0, 1     meta: magic 4 | version 4 | page size 4 | flags 4 | root page 8 | sequence 8 |
//	         freelist page 8 | page count 8 | txid 8 | FNV-1a of these fields 8
//	         The meta page with the higher txid is current.
//	2        the freelist: empty
//	3        the root: a leaf with an element for each bucket
//	4 …      each bucket's leaves in key order. A branch follows the last leaf below it.
//
//	leaf:    elements: flags 4 | key offset from the element 4 | key size 4 | value size 4.
//	         Then the keys and values.
//	branch:  elements: key offset 4 | key size 4 | child page 8. Then each child's first key.
//	bucket value: root page 8 | sequence 8. If the root page is 0, an inline leaf follows.
//
// A server appends the SHA-256 of all pages. The file size modulo 512 shows whether it is present.
//
// rows.go describes the contents of the buckets.
//
// Concurrency: a Writer is not safe for concurrent use. A File is, if its io.ReaderAt is.
package etcddb
