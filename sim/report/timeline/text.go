package timeline

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	width      = 100
	eventWidth = 66 // the last column
	indent     = 9  // of the text after a label
)

// paragraph writes comma-separated items after a label, and wraps between them.
func paragraph(b *strings.Builder, label string, items ...string) {
	line := fmt.Sprintf("%-*s", indent, label)
	for i, item := range items {
		switch {
		case i == 0:
		case utf8.RuneCountInString(line+", "+item+",") > width:
			b.WriteString(line + ",\n")
			line = strings.Repeat(" ", indent)
		default:
			line += ", "
		}
		line += item
	}
	b.WriteString(line + "\n")
}

// clip shortens text to one line of the report.
func clip(text string) string {
	runes := []rune(strings.ReplaceAll(text, "\n", " "))
	if len(runes) > width {
		return string(runes[:width-1]) + "…"
	}
	return string(runes)
}

// count returns a number with its noun, such as "2 crashes".
func count[N int | uint64](n N, noun string) string {
	switch {
	case n == 1:
	case strings.HasSuffix(noun, "sh"):
		noun += "es"
	case strings.HasSuffix(noun, "y"):
		noun = strings.TrimSuffix(noun, "y") + "ies"
	default:
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// nonzero drops the items that count zero of something.
func nonzero(counts ...string) []string {
	return slices.DeleteFunc(counts, func(s string) bool { return strings.HasPrefix(s, "0 ") })
}

func duration(d time.Duration) string {
	if d < time.Second {
		return d.Round(time.Millisecond).String()
	}
	return fmt.Sprintf("%.1fs", d.Seconds())
}
