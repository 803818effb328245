package parse

import (
	"errors"
	"math"
	"strings"
	"unicode"

	"github.com/dustin/go-humanize"
)

var errSize = errors.New("expected a size with a unit, such as 512MiB, 2Gi or 2GB")

// bareSizeMin is the smallest number that Size accepts without a unit.
const bareSizeMin = 1 << 20

// Bytes reads an integer, or a size with a unit: 2G and 2GB are decimal, 2Gi and 2GiB binary. It is
// for settings whose name implies a count of bytes. A negative one turns such a setting off.
func Bytes(text string) (int64, error) {
	text, negative := strings.CutPrefix(strings.TrimSpace(text), "-")
	n, err := humanize.ParseBytes(text)
	// The library reads 1,5G as 15G, and rounds 0.5 down to 0, which selects a default.
	roundedToZero := n == 0 && strings.ContainsAny(text, "123456789")
	if err != nil || n > math.MaxInt64 || strings.Contains(text, ",") || roundedToZero {
		return 0, errSize
	}
	if negative {
		return -int64(n), nil
	}
	return int64(n), nil
}

// Size is Bytes for settings whose name has no unit. It refuses a small bare number such as 512,
// which was meant as megabytes, days or a count.
func Size(text string) (int64, error) { return SizeFrom(text, bareSizeMin) }

// SizeFrom is Size for a setting where a bare number means bytes only from bareMin on.
func SizeFrom(text string, bareMin int64) (int64, error) {
	n, err := Bytes(text)
	if 0 < n && n < bareMin && !strings.ContainsFunc(text, unicode.IsLetter) {
		return 0, errSize
	}
	return n, err
}
