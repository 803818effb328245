// The client of the JSON gateway, which is one level above the web UI's path.
// `detcdctl ui` serves only the calls that uiRoutes lists (cmd/detcdctl/uihandler.go).
import { signal } from '@preact/signals';
import { type Bytes, fromBase64, prefixEnd, toBase64 } from './bytes';
import { mayDiscard, unsaved, writable } from './state';

export class Failure extends Error {
  constructor(message: string, readonly code: number, readonly status: number) { super(message); }
  /** The server does not know this call: it is older, or it is etcd. */
  get unknown() { return this.code === 12 || (this.status === 404 && this.message === 'Not Found'); }
  /** The user's roles do not allow the call. */
  get denied() { return /permission denied/.test(this.message); }
  /** The requested revision has been compacted. */
  get compacted() { return /required revision has been compacted/.test(this.message); }
  /** The member is a learner, which serves few calls. */
  get atLearner() { return /not supported for learner/.test(this.message); }
  /** No member responded: the browser, a proxy or `detcdctl ui` could not reach one. */
  get unreached() {
    if (this.status === 0) return true;
    return this.status >= 502 && !/^(etcdserver|detcd): /.test(this.message);
  }
}

const root = new URL('../v3/', location.href.split('#')[0]);

/** The logged-in user. The password stays in memory, to renew the token before it expires. */
interface Login { name: string; password?: string; token: string }
/** The tab's storage key for name and token, so that a reload does not log out. */
const keptAs = 'login ' + root.pathname;
const lastUserAs = 'last user ' + root.pathname;
let login: Login | null = null;
try {
  login = JSON.parse(sessionStorage.getItem(keptAs) ?? 'null');
} catch { /* storage is disabled for this site */ }
/** The user of `detcdctl ui`, which passes it in the URL. */
export const lentUser = new URLSearchParams(location.search).get('user') ?? '';
export const user = signal(login?.name ?? lentUser);
export const loggedIn = signal(login !== null);
/** The server requires a login. */
export const asksForLogin = signal(false);

/** `detcdctl ui` can no longer log in. Calls then stop, as each would be another failed login. */
export const lentLoginFailed = signal(false);

/** The page may hold data that only the current user may see. */
let holdsPrivate = login !== null;

function setLogin(to: Login | null) {
  login = to;
  if (to) holdsPrivate = true;
  user.value = to?.name ?? '';
  loggedIn.value = to !== null;
  try {
    if (to) sessionStorage.setItem(keptAs, JSON.stringify({ name: to.name, token: to.token }));
    else sessionStorage.removeItem(keptAs);
  } catch { /* a reload will log out */ }
}

/**
 * Asks for a new login. A reload drops all that the previous user has loaded, wherever it is. With
 * an unsaved edit, that waits until the user has discarded it (login.tsx).
 */
function endLogin() {
  setLogin(null);
  if (holdsPrivate && !unsaved.peek()) location.reload();
  asksForLogin.value = true;
}

/** Leaves the view of another user, as its URL may name a key. */
function leaveViewOfOthers(name: string) {
  try {
    const last = sessionStorage.getItem(lastUserAs) ?? lentUser;
    if (last && last !== name) location.replace('#/');
    sessionStorage.setItem(lastUserAs, name);
  } catch { /* storage is disabled for this site */ }
}

async function send(
  path: string, body: unknown, stop?: AbortSignal, token = login?.token,
): Promise<Response> {
  const headers: Record<string, string> = { 'Content-Type': 'application/json' };
  if (token) headers.Authorization = token;
  let answer: Response;
  try {
    answer = await fetch(new URL(path, root), { method: 'POST', headers, body: JSON.stringify(body), signal: stop, cache: 'no-store' });
  } catch (e) {
    throw stop?.aborted ? e : new Failure('the member is unreachable', 14, 0);
  }
  if (answer.ok) return answer;
  const text = await answer.text();
  let said: { message?: string; code?: number } = {};
  try { said = JSON.parse(text); } catch { /* not from the gateway */ }
  throw new Failure(said.message || text.trim() || answer.statusText, said.code ?? 2, answer.status);
}

const notLoggedIn = /user name is empty|invalid auth token|revision of auth store is old/;
const nobody = (e: unknown) => e instanceof Failure && notLoggedIn.test(e.message);

async function asked(path: string, body: unknown, stop?: AbortSignal): Promise<Response> {
  const token = login?.token;
  const refusal = () => new Failure('the login has ended', 16, 401);
  if (lentLoginFailed.value) throw refusal();
  try {
    const answer = await send(path, body, stop);
    // Without a login, these succeed through `detcdctl ui`, or until authentication is enabled.
    if (/^(kv|auth\/user)\//.test(path)) holdsPrivate = true;
    return answer;
  } catch (e) {
    if (e instanceof Failure && /authentication failed/.test(e.message)) {
      lentLoginFailed.value = true;
      endLogin();
      throw refusal();
    }
    if (!nobody(e)) throw e;
    // A login may have happened during this call.
    if (login && (login.token !== token || await renew())) return send(path, body, stop);
    if (!asksForLogin.value) endLogin();
    throw e;
  }
}

/** A unary call. 64-bit numbers arrive as strings, and zero values are omitted. */
export async function call<T>(path: string, body: unknown = {}, stop?: AbortSignal): Promise<T> {
  return (await asked(path, body, stop)).json() as Promise<T>;
}

async function authenticate(name: string, password: string) {
  // Send no token: an expired one would be rejected first.
  const answer = await send('auth/authenticate', { name, password }, undefined, '');
  setLogin({ name, password, token: (await answer.json() as { token: string }).token });
  renewInTime();
}

export async function logIn(name: string, password: string) {
  await authenticate(name, password);
  leaveViewOfOthers(name);
  writable.value = false;
  asksForLogin.value = false;
}

export function logOut() {
  if (!mayDiscard()) return;
  history.replaceState(null, '', '#/');
  endLogin();
}

let renewing: Promise<boolean> | null = null;
/** Gets a new token. False: the user has to log in again. */
function renew(): Promise<boolean> {
  if (login?.password === undefined) return Promise.resolve(false);
  renewing ??= authenticate(login.name, login.password).then(() => true, (e) => {
    // The password has changed, or the user was deleted. An outage is no reason to log out.
    if (e instanceof Failure && e.status !== 0 && e.status < 500) endLogin();
    return false;
  }).finally(() => { renewing = null; });
  return renewing;
}

let timer = 0;
/** Schedules a renewal: before a JWT expires, and every two minutes for other tokens. */
function renewInTime() {
  clearTimeout(timer);
  let wait = 120_000;
  try {
    const { exp } = JSON.parse(atob(login!.token.split('.')[1].replace(/-/g, '+').replace(/_/g, '/')));
    wait = Math.max(5_000, Math.min(600_000, (exp * 1000 - Date.now()) * 0.6));
  } catch { /* not a JWT */ }
  timer = window.setTimeout(renew, wait);
}

export interface KeyValue {
  key: Bytes; value: Bytes; create: number; mod: number; version: number; lease: string;
}
interface RawKeyValue { key?: string; value?: string; create_revision?: string; mod_revision?: string; version?: string; lease?: string }

export const keyValue = (raw: RawKeyValue): KeyValue => ({
  key: fromBase64(raw.key), value: fromBase64(raw.value), create: Number(raw.create_revision ?? 0),
  mod: Number(raw.mod_revision ?? 0), version: Number(raw.version ?? 0), lease: raw.lease ?? '0',
});

export interface Header { cluster_id: string; member_id: string; revision?: string; raft_term?: string }
export interface Range { revision: number; keys: KeyValue[]; count: number; more: boolean }

export interface RangeOptions { end?: Bytes; limit?: number; keysOnly?: boolean; countOnly?: boolean; revision?: number; oldestFirst?: boolean }

/**
 * A serializable read, which needs no quorum. health.ts detects whether it may be stale, and a
 * write checks that its key is unchanged.
 */
export async function range(key: Bytes, o: RangeOptions = {}, stop?: AbortSignal): Promise<Range> {
  const answer = await call<{ header: Header; kvs?: RawKeyValue[]; count?: string; more?: boolean }>('kv/range', {
    key: toBase64(key || '\0'), range_end: o.end === undefined ? undefined : toBase64(o.end), limit: o.limit, keys_only: o.keysOnly,
    serializable: true, count_only: o.countOnly, revision: o.revision, ...(o.oldestFirst ? { sort_order: 'ASCEND', sort_target: 'CREATE' } : {}),
  }, stop);
  return { revision: Number(answer.header.revision ?? 0), keys: (answer.kvs ?? []).map(keyValue), count: Number(answer.count ?? 0), more: answer.more ?? false };
}

/** The keys from key up to end, as in etcd: end '' means one key, and '\0' all that follow. */
export interface Span { key: Bytes; end: Bytes }

export const below = (prefix: Bytes): Bytes => (prefix === '' ? '\0' : prefixEnd(prefix));

/** The id of no lease. */
export const noLease = '0';

/**
 * Writes a key if it is unchanged since `seen`, which is null for a missing key. Without `to` it
 * deletes the key. Returns false on a conflict.
 */
export async function writeIfSame(
  name: Bytes, seen: KeyValue | null, to?: { value: Bytes; lease: string },
): Promise<boolean> {
  const key = toBase64(name);
  // Setting a lease requires write permission on all its keys. Keeping it does not.
  const lease = seen && seen.lease === to?.lease ? { ignore_lease: true } : { lease: to?.lease };
  const answer = await call<{ succeeded?: boolean }>('kv/txn', {
    compare: [{ key, target: 'MOD', result: 'EQUAL', mod_revision: String(seen?.mod ?? 0) }],
    success: [to ? { request_put: { key, value: toBase64(to.value), ...lease } }
      : { request_delete_range: { key } }],
  });
  return answer.succeeded ?? false;
}

export interface Change { deleted: boolean; kv: KeyValue; before: KeyValue | null }

/** A watch's response. revision is the member's, so it may be ahead of the changes. */
export interface Watched { created: boolean; revision: number; changes: Change[] }

interface RawWatched {
  header?: Header; created?: boolean; canceled?: boolean; cancel_reason?: string;
  compact_revision?: string; events?: { type?: string; kv: RawKeyValue; prev_kv?: RawKeyValue }[];
}

/**
 * Reports the changes from a revision on. If that is compacted, it returns the compacted revision.
 * It returns 0 when the member ends the stream.
 */
export async function watch(
  { key, end }: Span, from: number, tell: (response: Watched) => void, stop: AbortSignal,
): Promise<number> {
  const answer = await asked('watch', { create_request: {
    key: toBase64(key || '\0'), range_end: toBase64(end), start_revision: String(from),
    prev_kv: true, progress_notify: true,
  } }, stop);
  for await (const line of linesOf(answer)) {
    const { result, error } = JSON.parse(line) as
      { result: RawWatched; error?: { message: string; code?: number } };
    if (error) throw new Failure(error.message, error.code ?? 2, 200);
    if (result.compact_revision) return Number(result.compact_revision);
    if (result.canceled) throw new Failure(result.cancel_reason || 'the watch was canceled', 1, 200);
    const changes = (result.events ?? []).map((e): Change => ({
      deleted: e.type === 'DELETE', kv: keyValue(e.kv), before: e.prev_kv ? keyValue(e.prev_kv) : null,
    }));
    tell({ created: result.created ?? false, revision: Number(result.header?.revision ?? 0), changes });
  }
  return 0;
}

/** The lines of a streamed response. It is canceled if the caller stops early. */
async function* linesOf(answer: Response): AsyncGenerator<string> {
  const reader = answer.body!.pipeThrough(new TextDecoderStream()).getReader();
  try {
    for (let rest = ''; ;) {
      const { done, value } = await reader.read();
      if (done) return;
      const lines = value.split('\n');
      lines[0] = rest + lines[0];
      rest = lines.pop()!;
      yield* lines.filter((line) => line.trim());
    }
  } finally {
    reader.cancel().catch(() => {}); // it fails if the stream has
  }
}

const missing = new Set<string>();
/** Makes a detcd-specific call. Returns null if the server lacks it. */
export async function own<T>(name: 'usage' | 'find' | 'history' | 'activity', body: unknown, stop?: AbortSignal): Promise<T | null> {
  if (missing.has(name)) return null;
  try {
    return await call<T>('detcd/' + name, body, stop);
  } catch (e) {
    if (!(e instanceof Failure) || !e.unknown) throw e;
    missing.add(name);
    return null;
  }
}

export interface FindOptions {
  pattern?: string; ignore_case?: boolean; deleted?: boolean; locks?: boolean; limit: number;
  prefix?: Bytes; from?: Bytes;
}
export interface FoundKey { key: Bytes; deleted: boolean; lease: string }
/** next is where the search continues, or null at its end. */
export interface Found { keys: FoundKey[]; next: Bytes | null; searched: number }

/** One step of a search among the keys that the user may read. Returns null at etcd. */
export async function find(o: FindOptions, stop?: AbortSignal): Promise<Found | null> {
  const found = await own<{
    keys?: { key: string; deleted?: boolean; lease?: string }[]; next?: string; searched?: string;
  }>('find', { ...o, prefix: toBase64(o.prefix ?? ''), from: toBase64(o.from ?? '') }, stop);
  return found && {
    keys: (found.keys ?? []).map((k) => (
      { key: fromBase64(k.key), deleted: k.deleted ?? false, lease: k.lease ?? noLease })),
    next: fromBase64(found.next) || null, searched: Number(found.searched ?? 0),
  };
}
