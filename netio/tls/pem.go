package tls

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"regexp"
)

// pemStart matches the first line of a PEM block, unless that is commented out.
var pemStart = regexp.MustCompile(`(?m)^[^#\n]*-----BEGIN `)

// DecodePEM returns all blocks of a file, or fails. pem.Decode silently skips a damaged block, so a
// bundle would lose a CA, and a CRL file would revoke less than it should.
func DecodePEM(text []byte) ([]*pem.Block, error) {
	text = withoutByteOrderMarks(text)
	starts := pemStart.FindAllIndex(text, -1)
	blocks := make([]*pem.Block, len(starts))
	for i, start := range starts {
		end := len(text)
		if i+1 < len(starts) {
			end = starts[i+1][0]
		}
		if blocks[i], _ = pem.Decode(text[start[0]:end]); blocks[i] == nil {
			return nil, fmt.Errorf("the PEM block at line %d is incomplete, indented or damaged: "+
				"repair or remove it", 1+bytes.Count(text[:start[0]], []byte("\n")))
		}
	}
	return blocks, nil
}

// withoutByteOrderMarks removes the marks that would hide a block from pem.Decode. Joined files can
// have several.
func withoutByteOrderMarks(text []byte) []byte {
	return bytes.ReplaceAll(text, []byte("\ufeff-----BEGIN"), []byte("-----BEGIN"))
}
