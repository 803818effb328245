// Shared state: the current route, and this tab's write mode.
import { signal } from '@preact/signals';
import { type Bytes, encode } from './bytes';

/** Whether this tab allows changes. It starts read-only. */
export const writable = signal(false);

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
addEventListener('hashchange', () => { place.value = read(); });

export function go(to: string) { location.hash = to; }
