package main

import "testing"

func TestPutMemoryLoad_MakesAsManyPutsAsItSays(t *testing.T) {
	works := putMemoryLoads(500, keys{space: 3, valueBytes: 4})
	for i, want := range []struct{ puts, keys int }{{100, 100}, {100, 3}, {500, 500}, {500, 3}} {
		f := &fakeServer{}
		conn, err := dialRaw(t.Context(), serveFake(t, f), putMemoryClientsEach)
		if err != nil {
			t.Fatal(err)
		}
		err = works[i].(putMemoryLoad).put(t.Context(), []caller{conn})
		conn.close()
		written := map[string]bool{}
		f.mu.Lock()
		for _, kv := range f.puts {
			written[string(kv.Key)] = true
		}
		if err != nil || len(f.puts) != want.puts || len(written) != want.keys {
			t.Errorf("%s: %d puts to %d keys, %v", works[i].load(), len(f.puts), len(written), err)
		}
		f.mu.Unlock()
	}
}
