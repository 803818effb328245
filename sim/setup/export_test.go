package setup

// Features says of each kind of feature which ones there are, and whether each is on.
func (c *Setup) Features(faults []Rate) map[string]map[string]bool {
	all := map[string]map[string]bool{}
	for kind, of := range map[string][]feature{
		"faults": c.faultKinds(faults), "clients": c.clientKinds(), "requests": c.requestKinds(),
	} {
		all[kind] = map[string]bool{}
		for _, f := range of {
			all[kind][f.name] = f.enabled
		}
	}
	return all
}
