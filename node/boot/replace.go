package boot

import (
	"errors"
	"fmt"
	"strings"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/port"
)

// ReplacementRequest is a member's request to be replaced. Its encoding has one word a line:
// "empty" or "history=ID", and then the URLs.
type ReplacementRequest struct {
	// URLs are the peer URLs of the new member.
	URLs []string
	// HasData reports that the member's disk may hold entries of the cluster history with the id
	// History.
	HasData bool
	History uint64
}

const historyToken = "history=%x"

var errMalformedRequest = errors.New("malformed replacement request; check that both members run " +
	"the same version")

// Encode returns the text of w.
func (w ReplacementRequest) Encode() []byte {
	first := "empty"
	if w.HasData {
		first = fmt.Sprintf(historyToken, w.History)
	}
	return []byte(strings.Join(append([]string{first}, w.URLs...), "\n"))
}

// DecodeReplacementRequest is the inverse of Encode.
func DecodeReplacementRequest(data []byte) (w ReplacementRequest, err error) {
	fields := strings.Fields(string(data))
	if len(fields) < 2 {
		return ReplacementRequest{}, errMalformedRequest
	}
	w.URLs = fields[1:]
	if fields[0] != "empty" {
		if _, err := fmt.Sscanf(fields[0], historyToken, &w.History); err != nil {
			return ReplacementRequest{}, errMalformedRequest
		}
		w.HasData = true
	}
	return w, nil
}

// Replacement converts w to the request that the receiving member executes.
func (w ReplacementRequest) Replacement(old port.MemberID) call.Replacement {
	return call.Replacement{
		Old:      old,
		PeerURLs: w.URLs,
		HasData:  w.HasData,
		History:  w.History,
	}
}
