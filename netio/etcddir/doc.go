// Package etcddir reads and writes the data directories of stopped etcd members. It never modifies
// a directory that it reads.
//
// A data directory has a database, member/snap/db, with the state as of some entry, and a WAL,
// member/wal/*.wal, with the later entries. Package etcddb reads the database, and etcd's package
// wal the WAL.
//
// Concurrency: a Dir is not safe for concurrent use.
package etcddir
