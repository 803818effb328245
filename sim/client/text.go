package client

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/report/story"
)

func (a Answer) String() string {
	if a.Err != nil {
		if a.Certain {
			return "refused: " + a.Err.Error()
		}
		return "outcome unknown: " + a.Err.Error()
	}
	return fmt.Sprintf("%v (entry %d.%d)", story.Text{Message: a.Response}, a.index, a.position)
}

// OutcomeText describes the outcome of a call outside the operation history.
func OutcomeText(reply Reply) string {
	switch v := reply.Value.(type) {
	case proto.Message:
		return observed.FormatMessage(v)
	case error:
		return v.Error()
	}
	if reply.Refused {
		return ErrConnection.Error()
	}
	return "no response before the timeout"
}
