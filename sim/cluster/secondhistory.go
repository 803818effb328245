package cluster

// A second cluster history has the same cluster and member ids as the first, but different entries.
// So it is a separate Cluster, with its own hooks and checks, on the same hosts.

// NewRival returns a second cluster history without replicas. It shares c's world, ids and story,
// and reports failures to c. It has no faults or bucket.
func (c *Cluster) NewRival() *Cluster {
	c.rival = &Cluster{
		Setup:   c.Setup,
		World:   c.World,
		Story:   c.Story,
		Effects: c.Effects,
		Healed:  true,
		origin:  c,
	}
	c.rival.WallClockStart = c.WallClockStart
	notify(c.On.Rival, c.rival)
	return c.rival
}

// Occupy retires an initial member of the original cluster, and wipes its host. It returns a
// replica of this rival on that host, with the initial flags.
func (c *Cluster) Occupy(old *Replica) *Replica {
	s := c.Adopt(old)
	s.Host.Wipe()
	s.Flags = s.initialFlags()
	return s
}

// Adopt is Occupy for any member, and keeps its data and flags.
func (c *Cluster) Adopt(old *Replica) *Replica {
	old.Retire()
	s := &Replica{
		Cluster:   c,
		Peer:      old.Peer,
		Name:      old.Name,
		Host:      old.Host,
		Flags:     old.Flags,
		wallClock: old.wallClock,
		startRNG:  c.World.Stream("rival boots " + old.Name),
		idRNG:     c.World.Stream("rival runs " + old.Name),
		crashRNG:  c.World.Stream("rival fuses " + old.Name),
	}
	c.Replicas = append(c.Replicas, s)
	return s
}

// occupant returns the process on a replica's host, in either cluster history, or nil.
func (s *Replica) occupant() *Process {
	if rival := s.Cluster.rival; rival != nil && s.Gone {
		if o := rival.replicaOf(s.Peer.ID); o != nil {
			return o.Process
		}
	}
	return s.Process
}
