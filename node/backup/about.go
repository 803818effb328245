package backup

import "github.com/detcd/detcd/statemachine"

// About reads everything except the keys.
func (f *File) About() (*statemachine.Imported, error) { return f.Aside() }
