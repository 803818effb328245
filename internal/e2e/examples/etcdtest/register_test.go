package etcdtest

import (
	"testing"
	"time"

	"example.com/app"
	"github.com/detcd/detcd/sim/detcdtest"
)

func TestRegister(t *testing.T) {
	detcdtest.Run(t, detcdtest.Config{Seeds: 20}, func(t *testing.T, c *detcdtest.Cluster) {
		c.Host("api").Go(app.Register)
		c.InjectFaults(2 * time.Minute)
		time.Sleep(time.Minute) // to recover
		got, err := c.Host("checker").Client().Get(t.Context(), "/api")
		if err != nil || got.Count != 1 {
			t.Errorf("the service is not registered (error: %v)", err)
		}
	})
}
