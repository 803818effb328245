package cluster

// A second history has the same cluster id and member ids as the first, but other entries at the
// same indexes. So it is a Cluster of its own, with its own hooks and checks, on the same hosts.

// NewRival returns a cluster without seats that shares this one's world, ids and story. Its failures
// are this one's. It has no faults, and no bucket.
func (c *Cluster) NewRival() *Cluster {
	c.rival = &Cluster{
		Setup:   c.Setup,
		World:   c.World,
		Story:   c.Story,
		Effects: c.Effects,
		Healed:  true,
		origin:  c,
	}
	return c.rival
}

// Occupy wipes the machine of an initial member of the original cluster, which is then gone for
// good. It returns a seat of this rival on that machine, with the flags of the very first start.
func (c *Cluster) Occupy(old *Seat) *Seat {
	s := c.Adopt(old)
	s.Host.Wipe()
	s.Flags = s.initialFlags()
	return s
}

// Adopt is Occupy for any member, and keeps its data and flags.
func (c *Cluster) Adopt(old *Seat) *Seat {
	old.Retire()
	s := &Seat{
		Cluster:  c,
		Peer:     old.Peer,
		Name:     old.Name,
		Host:     old.Host,
		Flags:    old.Flags,
		calendar: old.calendar,
		startRNG: c.World.Stream("rival boots " + old.Name),
		idRNG:    c.World.Stream("rival runs " + old.Name),
		crashRNG: c.World.Stream("rival fuses " + old.Name),
	}
	c.Seats = append(c.Seats, s)
	return s
}

// occupant returns the process that runs on a seat's machine, in either history, or nil.
func (s *Seat) occupant() *Process {
	if rival := s.Cluster.rival; rival != nil && s.Gone {
		if o := rival.seatOf(s.Peer.ID); o != nil {
			return o.Process
		}
	}
	return s.Process
}
