// The key tree. A folder is a common prefix up to a slash. A listing reads a folder's first keys,
// and then skips past that folder, so it never fetches a million keys.
import { signal } from '@preact/signals';
import { below, Failure, range } from './api';
import { type Bytes, prefixEnd } from './bytes';
import { mayRead } from './rights';

export interface Row { name: Bytes; folder: boolean }
export interface Folder {
  rows: Row[];
  /** Where the listing continues, or null at its end. */
  next: Bytes | null;
  /** Rows that links have opened. They are shown even if the listing has not reached them. */
  linked: Row[];
  loading: boolean;
  open: boolean;
  error: Error | null;
}

const page = 200; // rows per click
const looks = 60; // maximum requests per click
const atOnce = 100; // keys per request

const none: Folder = { rows: [], next: '', linked: [], loading: false, open: false, error: null };
/** The loaded folders, by prefix; '' is the root. */
export const folders = signal<ReadonlyMap<Bytes, Folder>>(new Map());

function set(prefix: Bytes, change: Partial<Folder>) {
  const all = new Map(folders.value);
  all.set(prefix, { ...(all.get(prefix) ?? none), ...change });
  folders.value = all;
}

export const folderOf = (key: Bytes, prefix: Bytes): Bytes | null => {
  const slash = key.indexOf('/', prefix === '' && key[0] === '/' ? 1 : prefix.length);
  return slash < 0 ? null : key.slice(0, slash + 1);
};

async function list(prefix: Bytes, from: Bytes, end: Bytes): Promise<{ rows: Row[]; next: Bytes | null }> {
  const rows: Row[] = [];
  let at = from;
  for (let i = 0; i < looks && rows.length < page; i++) {
    const { keys, more } = await range(at, { end, limit: atOnce, keysOnly: true });
    for (const { key } of keys) {
      if (key < at) continue; // in an already listed folder
      const folder = folderOf(key, prefix);
      if (folder) rows.push({ name: folder, folder: true });
      else rows.push({ name: key, folder: false });
      at = folder ? prefixEnd(folder) : key + '\0';
    }
    if (!more) return { rows, next: null };
  }
  return { rows, next: at };
}

/** Loads more rows of a folder. */
export async function load(prefix: Bytes) {
  const f = folders.value.get(prefix) ?? none;
  if (f.loading || f.next === null) return;
  set(prefix, { loading: true, open: true, error: null });
  try {
    const { rows, next } = await list(prefix, f.next || prefix || '\0', below(prefix));
    set(prefix, { rows: [...f.rows, ...rows], next, loading: false });
    if (f.rows.length === 0 && rows.length === 1 && rows[0].folder && next === null) await load(rows[0].name);
  } catch (e) {
    const roots = e instanceof Failure && e.denied ? await mayRead(prefix).catch(() => []) : [];
    set(prefix, roots.length ? { rows: roots, next: null, loading: false } : { loading: false, error: e as Error });
  }
}

export function toggle(prefix: Bytes) {
  const f = folders.value.get(prefix);
  if (!f) load(prefix);
  else set(prefix, { open: !f.open });
}

let revealed: Bytes = '';

/** Opens all folders on the path to a key or folder, even beyond the loaded rows. */
export async function reveal(key: Bytes) {
  revealed = key;
  for (let prefix: Bytes | null = ''; prefix !== null; prefix = folderOf(key, prefix)) {
    const f = folders.value.get(prefix);
    if (!f || f.error) await load(prefix);
    else if (!f.open) set(prefix, { open: true });
    if (prefix.length >= key.length) return;
    const folder = folderOf(key, prefix);
    await addLinked(prefix, { name: folder ?? key, folder: folder !== null });
  }
}

async function addLinked(prefix: Bytes, row: Row) {
  const { next } = folders.value.get(prefix) ?? none;
  if (next === null || row.name < next) return; // the listing covers it
  const end = row.folder ? below(row.name) : undefined;
  const found = await range(row.name, { end, limit: 1, keysOnly: true }).catch(() => null);
  if (!found?.keys.length) return; // the key's view reports why
  const others = (folders.value.get(prefix) ?? none).linked.filter((r) => r.name !== row.name);
  set(prefix, { linked: [...others, row].sort((a, b) => (a.name < b.name ? -1 : 1)) });
}

/** Reloads all open folders after a change. */
export async function refresh() {
  const open = [...folders.value].filter(([, f]) => f.open).map(([p]) => p);
  folders.value = new Map();
  for (const p of open) if (!folders.value.has(p)) await load(p);
  await reveal(revealed);
}

export interface Line { name: Bytes; level: number; parent: Bytes; kind: 'folder' | 'key' | 'more' | 'loading' | 'error' | 'empty'; open: boolean; label: Bytes }

/** The tree's visible rows. */
export function lines(all: ReadonlyMap<Bytes, Folder>, prefix: Bytes = '', level = 1): Line[] {
  const f = all.get(prefix);
  if (!f) return [];
  const out: Line[] = [];
  const line = (kind: Line['kind'], name = prefix): Line => ({ name, level, parent: prefix, kind, open: false, label: name.slice(prefix.length) });
  const add = (r: Row) => {
    const open = r.folder && (all.get(r.name)?.open ?? false);
    out.push({ ...line(r.folder ? 'folder' : 'key', r.name), open });
    if (open) out.push(...lines(all, r.name, level + 1));
  };
  f.rows.forEach(add);
  if (f.loading) out.push(line('loading'));
  else if (f.error) out.push(line('error'));
  else if (f.next !== null) out.push(line('more'));
  else if (f.rows.length === 0) out.push(line('empty'));
  f.linked.filter((r) => f.next && r.name >= f.next).forEach(add);
  return out;
}
