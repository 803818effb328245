// The readable ranges of a user with limited permissions.
import { call, own, user } from './api';
import { type Bytes, fromBase64, prefixEnd } from './bytes';
import { withMajority } from './health';
import { type Row } from './tree';

interface Permission { permType?: string; key?: string; range_end?: string }

/** The keys and folders below a prefix that the user may read. */
export async function mayRead(prefix: Bytes): Promise<Row[]> {
  const rows = await withMajority(byRoles) ?? await byUsage(prefix);
  return rows.filter((r) => r.name.startsWith(prefix) && r.name !== prefix)
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

async function byRoles(stop: AbortSignal): Promise<Row[]> {
  const { roles = [] } = await call<{ roles?: string[] }>('auth/user/get', { name: user.value }, stop);
  const rows = new Map<Bytes, Row>();
  for (const role of roles) {
    const { perm = [] } = await call<{ perm?: Permission[] }>('auth/role/get', { role }, stop);
    for (const p of perm.filter((p) => p.permType !== 'WRITE')) {
      const [name, end] = [fromBase64(p.key), fromBase64(p.range_end)];
      if (end === '' || end === prefixEnd(name)) rows.set(name, { name, folder: end !== '' });
    }
  }
  return [...rows.values()];
}

/** Reading roles needs a quorum. But Usage counts only the keys that the user may read. */
async function byUsage(prefix: Bytes): Promise<Row[]> {
  const question = { prefix: btoa(prefix), parts: 200, largest: 1 };
  const usage = await own<{ parts?: { prefix?: string }[] }>('usage', question);
  const names = (usage?.parts ?? []).map((p) => fromBase64(p.prefix));
  return names.map((name) => ({ name, folder: name.endsWith('/') }));
}
