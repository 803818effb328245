package logging

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"
)

func TestRateLimiter_LetsOneLineOfAKindThroughInAnInterval(t *testing.T) {
	r := NewRateLimiter(time.Second)
	now := time.Unix(1000, 0)
	for _, c := range []struct {
		kind    string
		after   time.Duration
		leftOut int
		ok      bool
	}{
		{"a", 0, 0, true},
		{"a", 0, 0, false},
		{"b", 0, 0, true},
		{"a", 999 * time.Millisecond, 0, false},
		{"a", time.Second, 2, true},
		{"a", 2500 * time.Millisecond, 0, false},
		{"b", 5 * time.Second, 0, true},
		{"a", 5 * time.Second, 1, true},
		{"b", 6 * time.Second, 0, true}, // after a rest the interval was the first one again
	} {
		if leftOut, ok := r.allow(c.kind, now.Add(c.after)); leftOut != c.leftOut || ok != c.ok {
			t.Errorf("%s after %v: %d left out, %v; want %d, %v", c.kind, c.after, leftOut, ok, c.leftOut, c.ok)
		}
	}
}

// A client with an old certificate tries again and again, for days.
func TestRateLimiter_WhatGoesOnForeverIsToldOnceAMinute(t *testing.T) {
	r := NewRateLimiter(time.Second)
	now := time.Unix(1000, 0)
	lines, told := 0, 0
	for i := range 24 * 3600 * 2 {
		if leftOut, ok := r.allow("a", now.Add(time.Duration(i)*time.Second/2)); ok {
			lines++
			told += 1 + leftOut
		}
	}
	if most := 24*60 + 6; lines > most || lines < most-10 {
		t.Errorf("%d lines in a day, want about %d", lines, most)
	}
	if told < 24*3600*2-120 {
		t.Errorf("the lines tell of %d failures of %d", told, 24*3600*2)
	}
}

// Strangers can make up as many kinds as they like.
func TestRateLimiter_BoundsTheKindsThatItKnows(t *testing.T) {
	r := NewRateLimiter(time.Second)
	now := time.Unix(1000, 0)
	let := 0
	for i := range 3 * maxKinds {
		if _, ok := r.allow(fmt.Sprint(i), now); ok {
			let++
		}
	}
	if let != maxKinds || len(r.kinds) != maxKinds {
		t.Errorf("%d lines, %d kinds known, want %d of each", let, len(r.kinds), maxKinds)
	}
	if _, ok := r.allow("new", now.Add(time.Second)); !ok || len(r.kinds) != 1 {
		t.Errorf("a new kind later: %v, %d kinds known", ok, len(r.kinds))
	}
}

// Each connection of a host comes from a port of its own, which stands in the errors of the network, too.
func TestFailureKind_IsWithoutPorts(t *testing.T) {
	from := func(port int) *net.TCPAddr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: port} }
	reset := func(port int) string {
		return failureKind(from(port), &net.OpError{Op: "read", Net: "tcp", Source: from(2379), Addr: from(port), Err: syscall.ECONNRESET})
	}
	if one, other := reset(1000), reset(1001); one != other {
		t.Errorf("%q and %q", one, other)
	}
	kinds := map[string]bool{
		reset(1): true, failureKind(from(1), errors.New("tls: a")): true, failureKind(from(1), errors.New("tls: b")): true,
		failureKind(&net.TCPAddr{IP: net.IPv4(10, 0, 0, 2)}, errors.New("tls: a")): true,
	}
	if len(kinds) != 4 {
		t.Errorf("what is not alike is told apart as %v", kinds)
	}
}
