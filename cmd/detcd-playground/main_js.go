package main

import (
	"encoding/json"
	"errors"
	"strings"
	"syscall/js"

	"github.com/detcd/detcd/cmd/detcd-playground/play"
	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/film"
)

// request is what the page asks (page/src/simulator.ts). The answer is a film.Reel, or an error.
type request struct {
	// Open begins the run of an address. With Aside, the run that there is stays.
	Open  string
	Aside bool
	// Add has further lines of the plan.
	Add   string
	Until film.Time
	// Without is how many events the page has.
	Without int
}

// worker has the run that the page shows.
type worker struct{ run *play.Run }

func main() {
	w := &worker{}
	js.Global().Set("detcdAsk", js.FuncOf(func(_ js.Value, args []js.Value) any {
		text, err := w.handle([]byte(args[0].String()))
		if err != nil {
			text, _ = json.Marshal(map[string]string{"error": err.Error()}) // strings can be encoded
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
	more, err := sim.ReadPlan(strings.NewReader(req.Add))
	if err == nil {
		err = w.run.Add(more)
	}
	if err != nil {
		return nil, err
	}
	w.run.Advance(req.Until.Duration())
	return json.Marshal(w.run.Reel(req.Without))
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
