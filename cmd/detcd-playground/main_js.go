package main

import (
	"encoding/json"
	"errors"
	"syscall/js"

	"github.com/detcd/detcd/cmd/detcd-playground/play"
	"github.com/detcd/detcd/sim/playground/recording"
)

// request is a request from the page (page/src/simulator.ts). The response is a recording.Chunk or
// an error.
type request struct {
	// Open starts the run of a URL. With Aside, the current run is kept.
	Open  string
	Aside bool
	// Add has lines to append to the plan.
	Add   string
	Until recording.Time
	// Without is the number of events that the page already has.
	Without int
}

// worker has the run that the page shows.
type worker struct{ run *play.Run }

func main() {
	w := &worker{}
	js.Global().Set("detcdAsk", js.FuncOf(func(_ js.Value, args []js.Value) any {
		text, err := w.handle([]byte(args[0].String()))
		if err != nil {
			text, _ = json.Marshal(map[string]string{"error": err.Error()}) // strings always encode
		}
		return string(text)
	}))
	select {}
}

func (w *worker) handle(text []byte) ([]byte, error) {
	var req request
	if err := json.Unmarshal(text, &req); err != nil {
		return nil, err
	}
	if req.Aside {
		w = &worker{}
		defer w.close()
	}
	if req.Open != "" {
		if err := w.open(req.Open); err != nil {
			return nil, err
		}
	}
	if w.run == nil {
		return nil, errors.New("no run is open")
	}
	more, err := play.ReadPlan(req.Add)
	if err == nil {
		err = w.run.Add(more)
	}
	if err != nil {
		return nil, err
	}
	w.run.Advance(req.Until.Duration())
	return json.Marshal(w.run.Chunk(req.Without))
}

func (w *worker) open(address string) error {
	w.close()
	a, err := play.ReadAddress(address)
	if err == nil {
		w.run, err = play.Begin(a, 0)
	}
	return err
}

func (w *worker) close() {
	if w.run != nil {
		w.run.Close()
		w.run = nil
	}
}
