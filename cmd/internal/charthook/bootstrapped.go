package charthook

import (
	"context"
	"fmt"
	"net/http"
)

// MarkBootstrapped waits until the cluster serves, and then records that in the ConfigMap. Members
// that start later read it as --initial-cluster-state=existing, so if all volumes are lost, they
// wait for a recovery instead of serving an empty store.
func (r *Release) MarkBootstrapped(ctx context.Context) error {
	path := "configmaps/" + r.name
	for round := 0; ; round++ {
		state, err := get[configMap](ctx, r.api, path)
		switch {
		case err != nil:
			return err
		case state == nil:
			return fmt.Errorf("the ConfigMap %s is missing: run `helm upgrade` to create it", r.name)
		case state.Data[keyState] != "":
			return nil
		}
		replicas, err := r.replicasOf(state)
		if err != nil {
			return err
		}
		if hasQuorum(r.readiness(ctx, replicas)) {
			state.Data[keyState] = "existing"
			return r.api.call(ctx, http.MethodPut, path, state, nil)
		}
		if round == 0 {
			r.logf("Waiting for the first ready member. The log of %s shows its progress.", r.pod(0))
		}
		if !r.pause(ctx) {
			return ctx.Err()
		}
	}
}
