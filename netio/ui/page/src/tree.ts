// The key tree. A folder is a common prefix up to a slash. A listing reads a folder's first keys,
// and then skips past that folder, so it never fetches a million keys.
import { signal } from '@preact/signals';
import { type Bytes, prefixEnd } from './bytes';
import { keysFrom } from './rights';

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

type Listing = Pick<Folder, 'rows' | 'next'>;

/** Lists a page of a folder's rows. */
async function list(prefix: Bytes, from: Bytes): Promise<Listing> {
  const rows: Row[] = [];
  let at = from;
  for (let i = 0; i < looks && rows.length < page; i++) {
    const { keys, more } = await keysFrom(prefix, at, atOnce);
    for (const key of keys) {
      if (key < at) continue; // in an already listed folder
      const folder = folderOf(key, prefix);
      rows.push({ name: folder ?? key, folder: folder !== null });
      at = folder ? prefixEnd(folder) : key + '\0';
    }
    if (!more || !at.startsWith(prefix)) return { rows, next: null };
  }
  return { rows, next: at };
}

/** The last operation on each folder. They run in order, so that none builds on outdated rows. */
const pending = new Map<Bytes, Promise<void>>();

function update(prefix: Bytes, change: (f: Folder) => Promise<Listing>): Promise<void> {
  const run = async () => {
    try {
      const listing = await change(folders.value.get(prefix) ?? none);
      set(prefix, { ...listing, loading: false, error: null });
    } catch (e) { set(prefix, { loading: false, error: e as Error }); }
  };
  const done = (pending.get(prefix) ?? Promise.resolve()).then(run);
  pending.set(prefix, done);
  return done;
}

/** Loads more rows of a folder, or retries after an error. */
export async function load(prefix: Bytes) {
  const before = folders.value.get(prefix) ?? none;
  set(prefix, { loading: true, open: true, error: null });
  if (before.loading) return pending.get(prefix);
  if (before.error && before.rows.length > 0) return reload(prefix);
  await update(prefix, async (f) => {
    const { rows, next } = await list(prefix, f.next || prefix);
    return { rows: f.next ? [...f.rows, ...rows] : rows, next };
  });
  const { rows, next } = folders.value.get(prefix)!;
  if (rows.length === 1 && rows[0].folder && next === null) await openFolder(rows[0].name);
}

/** Lists a folder again, as far as it was listed. Its rows stay until the new ones are complete. */
function reload(prefix: Bytes): Promise<void> {
  return update(prefix, async (f) => {
    let { rows, next } = await list(prefix, prefix);
    while (next !== null && next <= (f.rows.at(-1)?.name ?? '')) {
      const following: Listing = await list(prefix, next);
      rows = rows.concat(following.rows);
      next = following.next;
    }
    return { rows, next, linked: f.linked.filter((r) => revealed.startsWith(r.name)) };
  });
}

async function openFolder(prefix: Bytes) {
  const f = folders.value.get(prefix);
  if (!f || f.error || f.loading) return load(prefix);
  if (f.open) return;
  set(prefix, { open: true });
  await reload(prefix);
}

export function toggle(prefix: Bytes) {
  if (folders.value.get(prefix)?.open) set(prefix, { open: false });
  else openFolder(prefix);
}

let revealed: Bytes = '';

/** Opens all folders on the path to a key or folder, even beyond the loaded rows. */
export async function reveal(key: Bytes) {
  revealed = key;
  for (let prefix: Bytes | null = ''; prefix !== null; prefix = folderOf(key, prefix)) {
    await openFolder(prefix);
    if (prefix.length >= key.length) return;
    const folder = folderOf(key, prefix);
    await addLinked(prefix, { name: folder ?? key, folder: folder !== null });
  }
}

async function addLinked(prefix: Bytes, row: Row) {
  const { next, rows, error } = folders.value.get(prefix) ?? none;
  if (error || rows.some((r) => r.name === row.name)) return;
  if (next === null || row.name < next) return reload(prefix); // it may be newer than the listing
  // After an error, the key's view reports why.
  const first = (await keysFrom(row.name, row.name, 1).catch(() => null))?.keys[0];
  const exists = row.folder ? first !== undefined : first === row.name;
  const others = (folders.value.get(prefix) ?? none).linked.filter((r) => r.name !== row.name);
  const linked = exists ? [...others, row] : others;
  set(prefix, { linked: linked.sort((a, b) => (a.name < b.name ? -1 : 1)) });
}

/** Reloads all open folders, as far as they were listed. */
export async function refresh() {
  for (const [prefix, f] of folders.value) if (f.open) await reload(prefix);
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
