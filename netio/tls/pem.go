package tls

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"regexp"
)

// pemStart matches the first line of a PEM block, also in UTF-16. It captures a comment's sign.
var pemStart = regexp.MustCompile(`(?m)^[ \t]*(#|;|//)?.*?(?:-----BEGIN |-\x00B\x00E\x00G\x00)`)

// DecodePEM returns all blocks of a file, or fails. pem.Decode silently skips a damaged block, so a
// bundle would lose a CA, and a CRL file would revoke less than it should.
func DecodePEM(text []byte) (blocks []*pem.Block, err error) {
	text = withoutByteOrderMarks(text)
	starts := pemStart.FindAllSubmatchIndex(text, -1)
	for i, start := range starts {
		part := text[start[0]:]
		if i+1 < len(starts) {
			part = text[start[0]:starts[i+1][0]]
		}
		if inComment := start[2] >= 0; inComment && !bytes.Contains(part, []byte("\n-----END ")) {
			continue // both markers are commented out
		}
		block, _ := pem.Decode(part)
		if block == nil {
			return nil, fmt.Errorf("the PEM block at line %d is incomplete or damaged, or its "+
				"BEGIN or END is not alone on a line: repair or remove it",
				1+bytes.Count(text[:start[0]], []byte("\n")))
		}
		blocks = append(blocks, block)
	}
	return blocks, nil
}

// withoutByteOrderMarks removes the marks that would hide a block from pem.Decode. Joined files can
// have several.
func withoutByteOrderMarks(text []byte) []byte {
	return bytes.ReplaceAll(text, []byte("\ufeff-----BEGIN"), []byte("-----BEGIN"))
}
