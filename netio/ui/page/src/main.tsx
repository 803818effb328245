// The frame around the views: navigation, the user, and the read-only switch.
import { render } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { signal } from '@preact/signals';
import { Access } from './access';
import { asksForLogin, loggedIn, logOut, own, user } from './api';
import { Banner } from './banner';
import { Changes } from './changes';
import { Cluster } from './cluster';
import { heard, outage, watchHealth } from './health';
import { Keys } from './keys';
import { Leases } from './leases';
import { Login } from './login';
import { said } from './parts';
import { Space } from './space';
import { link, place, writable } from './state';
import './style.css';
import './cluster.css';

const views = { cluster: { name: 'Cluster', show: Cluster }, keys: { name: 'Keys', show: Keys }, space: { name: 'Storage', show: Space },
  leases: { name: 'Leases and locks', show: Leases }, access: { name: 'Users', show: Access }, changes: { name: 'Changes', show: Changes } };
type View = keyof typeof views;

/** The views that this server does not support. */
const without = signal<View[]>([]);

function Page() {
  const view = (Object.hasOwn(views, place.value.view) ? place.value.view : 'cluster') as View;
  const Shown = views[view].show;
  const main = useRef<HTMLElement>(null);
  useEffect(() => { document.title = `${views[view].name} – detcd`; }, [view]);
  useEffect(() => {
    if (asksForLogin.value || !heard.value) return;
    own('usage', { parts: 1, largest: 1 }).then((a) => { without.value = a ? [] : ['space']; }, () => {});
  }, [asksForLogin.value, heard.value]);
  return (
    <>
      <a class="skip" href="#main" onClick={(e) => { e.preventDefault(); main.current?.focus(); }}>Skip to content</a>
      <header class="top">
        <a class="brand" href={link('cluster')}><Mark /> detcd</a>
        <nav aria-label="Views">
          {(Object.keys(views) as View[]).filter((v) => !without.value.includes(v)).map((v) => (
            <a key={v} href={link(v)} aria-current={v === view ? 'page' : undefined}>{views[v].name}</a>
          ))}
        </nav>
        <div class="who">
          <label class={'switch' + (writable.value ? ' on' : '')}>
            <input type="checkbox" role="switch" checked={writable.value} onChange={(e) => { writable.value = e.currentTarget.checked; }} />
            <span>Allow writes</span>
          </label>
          {user.value && <span class="user">{user.value} {loggedIn.value && <button type="button" class="quiet" onClick={logOut}>Log out</button>}</span>}
        </div>
      </header>
      {outage.value && <Banner outage={outage.value} />}
      <main id="main" class={outage.value && !asksForLogin.value ? 'stale' : ''} tabIndex={-1} ref={main}>
        {asksForLogin.value ? <Login /> : heard.value ? <Shown key={view} />
          : !outage.value && <p class="dim">Connecting…</p>}
      </main>
      <div class="said" role="status" aria-live="polite">{said.value}</div>
    </>
  );
}

function Mark() {
  return (
    <svg viewBox="0 0 32 32" width="24" height="24" aria-hidden="true">
      <path d="M16 9.5 9 21.5h14z" fill="none" stroke="currentColor" stroke-width="2.4" />
      <circle cx="16" cy="9" r="3.8" fill="currentColor" /><circle cx="9" cy="22" r="3.8" fill="currentColor" /><circle cx="23" cy="22" r="3.8" fill="currentColor" />
    </svg>
  );
}

watchHealth();
render(<Page />, document.getElementById('page')!);
