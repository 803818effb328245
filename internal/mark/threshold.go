package mark

// Threshold is a size or count at which a member changes its behaviour, and that no setting
// changes. A short run never reaches production's value, so the simulator draws a lower one.
//
//	var pruneBatchSize = mark.NewThreshold("shipper.pruneBatchSize", 1, 200)
//
// A constant of a format, or a limit that changes replicated results, must not be a Threshold.
type Threshold struct {
	// Name is unique, and has no spaces. Plans refer to it.
	Name string
	// Min is the lowest value with which a member keeps all its guarantees.
	Min int
	// Production is the value outside the simulator.
	Production int

	value int
}

var thresholds []*Threshold // in order of declaration

// NewThreshold declares a threshold. Call it to initialize a package variable.
func NewThreshold(name string, least, production int) *Threshold {
	t := &Threshold{Name: name, Min: least, Production: production, value: production}
	thresholds = append(thresholds, t)
	return t
}

// Get returns the current value.
func (t *Threshold) Get() int { return t.value }

// Set changes the value until restore is called. No other goroutine may call Get meanwhile.
func (t *Threshold) Set(value int) (restore func()) {
	previous := t.value
	t.value = value
	return func() { t.value = previous }
}

// Thresholds returns every threshold in the program. The caller must not modify the slice.
func Thresholds() []*Threshold { return thresholds }
