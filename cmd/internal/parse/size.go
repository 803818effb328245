package parse

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

var errSize = errors.New("expected a size with a unit, such as 512MiB, 2Gi or 2GB")

// bareSizeMin is the least number that Size takes for bytes without being told so.
const bareSizeMin = 1 << 20

// Bytes reads an integer, or a size with a unit: 2G and 2GB are decimal, 2Gi and 2GiB binary. It is
// for settings whose name says that they count bytes.
func Bytes(text string) (int64, error) {
	text = strings.TrimSpace(text)
	if n, err := strconv.ParseInt(text, 0, 64); err == nil {
		return n, nil
	}
	n, err := humanize.ParseBytes(text)
	// The library reads 1,5G as 15G, and rounds 0.5 down to 0, which selects a default.
	if err != nil || n > math.MaxInt64 || strings.Contains(text, ",") || n == 0 && isBare(text) {
		return 0, errSize
	}
	return int64(n), nil
}

// Size is Bytes for settings whose name has no unit. It refuses a small bare number such as 512,
// which was meant as megabytes, days or a count.
func Size(text string) (int64, error) {
	n, err := Bytes(text)
	if 0 < n && n < bareSizeMin && isBare(text) {
		return 0, errSize
	}
	return n, err
}

func isBare(text string) bool {
	_, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	return err == nil
}
