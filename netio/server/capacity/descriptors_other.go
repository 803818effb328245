//go:build !unix

package capacity

// DescriptorLimit is not known on this system.
func DescriptorLimit() uint64 { return unlimitedDescriptors }
