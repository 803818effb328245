package datadir

import (
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
)

// ErrNote is returned for a metadata file that is truncated or modified.
var ErrNote = errors.New("this file is damaged or truncated")

// A note is a small metadata file. Its last line is a checksum of the preceding lines.
const checksumText = "checksum %08x\n"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func appendChecksum(text string) string {
	return text + fmt.Sprintf(checksumText, crc32.Checksum([]byte(text), castagnoli))
}

// stripChecksum returns the text without its checksum. ok is false if that is missing or wrong.
func stripChecksum(raw string) (text string, ok bool) {
	lastLineStart := strings.LastIndexByte(strings.TrimSuffix(raw, "\n"), '\n') + 1
	if appendChecksum(raw[:lastLineStart]) != raw {
		return raw, false
	}
	return raw[:lastLineStart], true
}

// WriteNote writes a metadata file with a checksum, atomically and durably.
func WriteNote(fsys Files, path, text string) error { return fsys.Write(path, appendChecksum(text)) }

// ReadNote returns the text of a metadata file. Earlier builds wrote no checksum. Such a text is
// returned unchanged, with ErrNote, as only the caller can decide whether it is complete.
func ReadNote(fsys Files, path string) (text string, err error) {
	raw, err := fsys.Read(path)
	if err != nil {
		return "", err
	}
	text, ok := stripChecksum(raw)
	if !ok {
		return text, fmt.Errorf("%s: %w: it ends with %q", path, ErrNote, lastLine(text))
	}
	return text, nil
}

func lastLine(text string) string {
	text = strings.TrimSuffix(text, "\n")
	line := text[strings.LastIndexByte(text, '\n')+1:]
	return line[:min(len(line), 80)]
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line[:min(len(line), 80)]
}
