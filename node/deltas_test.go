package node

import (
	"fmt"
	"testing"

	"github.com/detcd/detcd/mark"
)

// Deltas are tried less often while values have nothing in common, and resume afterwards.
func TestDeltas_ResumeAfterUnrelatedValues(t *testing.T) {
	mark.Named("replaced values do not resemble their successors").Expect(t)
	c := newCluster(t, 1, func(c *Config) { c.Limits.ValueMemory = 1 << 30 })
	s := c.elect(1).raised()
	const keys, size = 40, 2000
	write := func(value func(key int) string) {
		for i := range keys {
			s.propose(putValue(fmt.Sprint(i), value(i)))
		}
		c.run(tick)
	}
	for round := range 4 {
		write(func(key int) string { return incompressible(round*keys+key, size) })
	}
	same := func(key int) string { return incompressible(key, size) }
	for range 20 {
		write(same)
	}
	before := s.member.machine.ValuesInMemory()
	for range 8 {
		write(same)
	}
	if grown := s.member.machine.ValuesInMemory() - before; grown > 8*keys*size/2 {
		t.Errorf("%d equal versions of %d bytes take %d bytes", 8*keys, size, grown)
	}
}
