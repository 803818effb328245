// What a user with limited permissions may read. A server denies a read or a watch as a whole if
// it exceeds them.
import { signal } from '@preact/signals';
import { below, call, Failure, find, range, type Span, user } from './api';
import { type Bytes, fromBase64, prefixEnd, readable } from './bytes';
import { askEach } from './paging';
import { atVoter } from './voter';

export interface Permission extends Span { kind: 'read' | 'write' | 'readwrite' }

export async function rolesOf(name: string, stop: AbortSignal): Promise<string[]> {
  return (await call<{ roles?: string[] }>('auth/user/get', { name }, stop)).roles ?? [];
}

export async function permissionsOf(role: string, stop: AbortSignal): Promise<Permission[]> {
  const { perm = [] } = await call<{
    perm?: { permType?: string; key?: string; range_end?: string }[];
  }>('auth/role/get', { role }, stop);
  return perm.map((p) => ({
    kind: (p.permType ?? 'READ').toLowerCase() as Permission['kind'],
    key: fromBase64(p.key), end: fromBase64(p.range_end),
  }));
}

export function describe({ key, end }: Span): string {
  if (end === '') return readable(key);
  if (end === '\0') return key <= '\0' ? 'all keys' : `[${readable(key)}, <open ended>)`;
  return end === prefixEnd(key) ? `${readable(key)}…` : `[${readable(key)}, ${readable(end)})`;
}

/** Sorts after every key, as no byte is that large. */
const infinity = '\u0100';
const upperBound = ({ key, end }: Span) =>
  (end === '' ? key + '\0' : end === '\0' ? infinity : end);

export const covers = (span: Span, key: Bytes): boolean =>
  span.key <= key && key < upperBound(span);

/** The parts of a prefix that the user may read, in order and merged. Null if that is unknown. */
export async function readableSpans(prefix: Bytes, stop?: AbortSignal): Promise<Span[] | null> {
  const permissions = user.value ? await atVoter(async (stop) => {
    const roles = await rolesOf(user.value, stop);
    return (await askEach(roles, (role) => permissionsOf(role, stop))).flat();
  }, stop) : null;
  if (!permissions) return null;
  const limit = upperBound({ key: prefix, end: below(prefix) });
  const merged: Span[] = [];
  for (const p of permissions.sort((a, b) => (a.key < b.key ? -1 : 1))) {
    const key = p.key > prefix ? p.key : prefix;
    const end = upperBound(p) < limit ? upperBound(p) : limit;
    if (p.kind === 'write' || key >= end) continue;
    const last = merged.at(-1);
    if (!last || last.end < key) merged.push({ key, end });
    else if (last.end < end) last.end = end;
  }
  return merged.map(({ key, end }) => (
    { key, end: end === infinity ? '\0' : end === key + '\0' ? '' : end }));
}

/** A listing was denied, so the user sees only some keys. */
export const limited = signal(false);

/** Up to limit key names under a prefix, starting at from, of those that the user may read. */
export async function keysFrom(
  prefix: Bytes, from: Bytes, limit: number, stop?: AbortSignal,
): Promise<{ keys: Bytes[]; more: boolean }> {
  const read = async (key: Bytes, end: Bytes, limit: number) => {
    const found = await range(key, { end, limit, keysOnly: true }, stop);
    return { keys: found.keys.map((kv) => kv.key), more: found.more };
  };
  try {
    return await read(from, below(prefix), limit);
  } catch (e) {
    if (!(e instanceof Failure && e.denied)) throw e;
    limited.value = true;
    // Find applies the permissions itself, and needs no quorum.
    const found = await find({ prefix, from, limit }, stop);
    if (found) return { keys: found.keys.map((k) => k.key), more: found.next !== null };
    const spans = await readableSpans(prefix, stop);
    if (!spans) throw e;
    const keys: Bytes[] = [];
    for (const { key, end } of spans.filter((s) => upperBound(s) > from)) {
      if (keys.length === limit) return { keys, more: true };
      const part = await read(key > from ? key : from, end, limit - keys.length);
      keys.push(...part.keys);
      if (part.more) return { keys, more: true };
    }
    return { keys, more: false };
  }
}
