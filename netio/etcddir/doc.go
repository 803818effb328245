// Package etcddir reads and writes data directories of stock etcd. It works on those of members that do not run, and never changes one that it reads.
//
// A data directory of etcd's has a database, member/snap/db, with all that was applied up to some entry, and a log, member/wal/*.wal, that goes on from there. Package backup knows the
// database, and etcd's own package wal the log.
//
// Concurrency: a directory is for one caller at a time.
package etcddir
