package boot

import (
	"errors"
	"fmt"
	"strings"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/port"
)

// ReplacementRequest is a member's request to be replaced. Its encoding has one word a line: "first", "again",
// "empty" or "history=ID", and then the URLs.
type ReplacementRequest struct {
	// Retry reports that an earlier request has an unknown outcome. Only without Recorded.
	Retry bool
	// URLs are the peer URLs of the new member.
	URLs []string
	// Recorded requests the repair of data format 13, which the replicated state records.
	Recorded bool
	// HasData reports that the member's disk may hold entries of the cluster history with the id
	// History. Only with Recorded.
	HasData bool
	History uint64
}

const historyToken = "history=%x"

var errMalformedRequest = errors.New("malformed replacement request; check that both members run " +
	"the same version")

// Encode returns the text of w.
func (w ReplacementRequest) Encode() []byte {
	first := "first"
	switch {
	case w.Recorded && w.HasData:
		first = fmt.Sprintf(historyToken, w.History)
	case w.Recorded:
		first = "empty"
	case w.Retry:
		first = "again"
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
	switch fields[0] {
	case "first":
	case "again":
		w.Retry = true
	case "empty":
		w.Recorded = true
	default:
		if _, err := fmt.Sscanf(fields[0], historyToken, &w.History); err != nil {
			return ReplacementRequest{}, errMalformedRequest
		}
		w.Recorded = true
		w.HasData = true
	}
	return w, nil
}

// Replacement converts w to the request that the receiving member executes.
func (w ReplacementRequest) Replacement(old port.MemberID, strict bool) call.Replacement {
	return call.Replacement{
		Old:      old,
		PeerURLs: w.URLs,
		IsRetry:  w.Retry,
		Strict:   strict,
		Recorded: w.Recorded,
		HasData:  w.HasData,
		History:  w.History,
	}
}
