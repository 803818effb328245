package verdict

func (e Exemption) ceiling(kind string) uint64 { return 1000 }
