// This package is not meant for use outside detcd.

package inspectgw
