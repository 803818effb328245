package show

// TopColumns returns the number of columns in the table of `detcdctl top`.
//
// Deprecated: detcd no longer uses it.
func TopColumns() int { return len(topColumns) }
