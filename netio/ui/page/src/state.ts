// Shared state: the current route, this tab's write mode, and its unsaved edit.
import { signal } from '@preact/signals';
import { type Bytes, encode, readable } from './bytes';

/** Whether this tab allows changes. It starts read-only. */
export const writable = signal(false);

/** The editor's text, if it differs from the stored value. */
export const unsaved = signal<{ key: Bytes; text: string } | null>(null);

/** Asks before an action that would lose an unsaved edit, and returns whether to proceed. */
export function mayDiscard(): boolean {
  const edit = unsaved.peek();
  if (edit && !confirm(`Discard your unsaved edit of ${readable(edit.key)}?`)) return false;
  unsaved.value = null;
  return true;
}

addEventListener('beforeunload', (e) => { if (unsaved.peek()) e.preventDefault(); });

export interface Place { view: string; at: Record<string, Bytes> }

const escape = (b: Bytes) => b.replace(/[^\w./:@-]/g, (c) => '%' + c.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0'));
const unescape = (s: string): Bytes =>
  encode(s).replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));

/** A view's URL. It holds the view's state, so it can be bookmarked and shared. */
export function link(view: string, at: Record<string, Bytes | undefined> = {}): string {
  const parts = Object.entries(at).filter(([, v]) => v !== undefined && v !== '').map(([k, v]) => k + '=' + escape(v!));
  return '#/' + view + (parts.length ? '?' + parts.join('&') : '');
}

function read(): Place {
  const [view, query = ''] = location.hash.replace(/^#\/?/, '').split('?');
  const at: Record<string, Bytes> = {};
  for (const part of query.split('&').filter(Boolean)) {
    const i = part.indexOf('=');
    at[part.slice(0, i)] = unescape(part.slice(i + 1));
  }
  return { view: view || 'cluster', at };
}

export const place = signal(read());
addEventListener('hashchange', (e) => {
  const [from, to] = [place.peek(), read()];
  const sameKey = from.view === to.view && from.at.key === to.at.key;
  if (sameKey || mayDiscard()) place.value = to;
  else history.pushState(null, '', e.oldURL);
});

export function go(to: string) { location.hash = to; }

/** The current URL with some parameters changed. */
export const here = (changes: Record<string, Bytes | undefined>): string =>
  link(place.value.view, { ...place.value.at, ...changes });

/** State that lives in the URL, '' by default. A change adds no entry to the browser's history. */
export function useParam(name: string): [Bytes, (value: Bytes) => void] {
  const set = (value: Bytes) => {
    history.replaceState(null, '', link(place.peek().view, { ...place.peek().at, [name]: value }));
    place.value = read();
  };
  return [place.value.at[name] ?? '', set];
}
