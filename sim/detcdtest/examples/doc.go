// Package examples shows ten common bugs of programs that use etcd. Each test file has a small
// program and its test. The programs are correct, unless -buggy switches their bug on:
//
//	go test ./sim/detcdtest/examples
//	go test ./sim/detcdtest/examples -run TestLock -buggy
//
// With -buggy, TestBarrier and TestQueue also show two defects of clientv3 itself.
//
// The files import nothing internal, so you can copy them to your own module.
package examples
