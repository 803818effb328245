package table

import "fmt"

// CheckConsistency compares the sums of a writable table with its rows.
func (t *Table[T]) CheckConsistency() error {
	var hash uint64
	weight := 0
	for row := range t.Scan {
		if t.Kind() != 0 {
			hash += t.RowHash(row)
		}
		if t.schema.Weight != nil {
			weight += t.schema.Weight(row)
		}
	}
	if hash != t.hash || weight != t.Weight() || t.Recount() != t.Bytes() {
		return fmt.Errorf("the hash, weight or size of table %q is not that of its rows", t.Kind())
	}
	return nil
}
