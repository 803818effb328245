// What replaces the views while the server requires a login.
import { useState } from 'preact/hooks';
import { lentLoginFailed, lentUser, logIn } from './api';
import { readable } from './bytes';
import { outage } from './health';
import { Copy, explain } from './parts';
import { unsaved } from './state';

export function Login() {
  if (unsaved.value) return <UnsavedEdit name={unsaved.value.key} text={unsaved.value.text} />;
  return lentLoginFailed.value ? <LentLoginEnded /> : <LoginForm />;
}

/** The next login may be another user's, so it begins with a reload, which loses the edit. */
function UnsavedEdit({ name, text }: { name: string; text: string }) {
  const discard = () => {
    unsaved.value = null;
    location.reload();
  };
  return (
    <section class="card login ended">
      <h1>Your login has ended</h1>
      <p>Your edit of <code>{readable(name)}</code> was not saved. Copy it before you log in.</p>
      <textarea readOnly rows={12} value={text} aria-label="Unsaved value" />
      <div class="row">
        <Copy text={text} what="value" />
        <button type="button" class="end" onClick={discard}>Discard and log in</button>
      </div>
    </section>
  );
}

/** `detcdctl ui` adds its own credentials to each call, so no login on this page would help. */
function LentLoginEnded() {
  return (
    <section class="card login ended" role="alert">
      <h1>Log in again</h1>
      <p>
        The cluster no longer accepts the login of <strong>{lentUser}</strong>. Its password may
        have changed. Run <code>detcdctl ui</code> again with current credentials.
      </p>
    </section>
  );
}

function LoginForm() {
  const [name, setName] = useState('');
  const [password, setPassword] = useState('');
  const [error, setError] = useState<Error | null>(null);
  const [busy, setBusy] = useState(false);
  const enter = async (e: Event) => {
    e.preventDefault();
    setBusy(true);
    try { await logIn(name, password); } catch (e) { setError(e as Error); setBusy(false); }
  };
  return (
    <form class="card login" onSubmit={enter} aria-label="Log in">
      <h1>Log in</h1>
      <p class="dim">Authentication is enabled. Your roles determine what you can access.</p>
      <label>User<input name="username" autocomplete="username" value={name} onInput={(e) => setName(e.currentTarget.value)} required /></label>
      <label>Password<input name="password" type="password" autocomplete="current-password" value={password} onInput={(e) => setPassword(e.currentTarget.value)} required /></label>
      {!isSecureContext && <p class="note warn">This connection is not encrypted. The password will be sent in plain text.</p>}
      {error && <p class="note bad" role="alert">{/authentication failed/.test(error.message) ? 'Invalid user name or password.' : explain(error)}</p>}
      <button class="primary" disabled={busy || outage.value !== null}>{busy ? 'Logging in …' : 'Log in'}</button>
    </form>
  );
}
