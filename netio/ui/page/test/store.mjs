// Tests the web UI on the store of TestUI_OnALargeStore (internal/e2e).
import { run } from './harness.mjs';
import changes from './store/changes.mjs';
import editing from './store/editing.mjs';
import keys from './store/keys.mjs';
import leases from './store/leases.mjs';
import logins from './store/logins.mjs';
import values from './store/values.mjs';

// The last steps enable authentication.
await run({ ...leases, ...keys, ...values, ...editing, ...changes, ...logins });
