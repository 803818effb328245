package setup

// Features says of each kind of feature which ones there are, and whether each is on.
func (se *Setup) Features(faults []Rate) map[string]map[string]bool {
	all := map[string]map[string]bool{}
	for kind, of := range map[string][]feature{
		"faults": se.faultKinds(faults), "clients": se.clientKinds(), "requests": se.requestKinds(),
	} {
		all[kind] = map[string]bool{}
		for _, f := range of {
			all[kind][f.name] = f.enabled
		}
	}
	return all
}
