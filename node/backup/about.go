package backup

import "github.com/detcd/detcd/statemachine"

// About reads all but the keys.
func (f *File) About() (*statemachine.Imported, error) { return f.Aside() }
