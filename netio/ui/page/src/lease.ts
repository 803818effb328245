// Leases, and the lock and election keys that are named after them.
import { call, noLease } from './api';
import { type Bytes, fromBase64 } from './bytes';

/** left and granted are seconds. */
export interface Lease { id: string; left: number; granted: number; keys: Bytes[] }

/** A lease's id as the command line prints it. */
export const leaseName = (id: string): string => BigInt(id).toString(16);

/** Whether a key is named like a client library's lock or election key. */
export function inQueue(key: Bytes, lease: string): boolean {
  return lease !== noLease && key.endsWith('/' + leaseName(lease));
}

/** The leader's state of a lease, or null if it has expired or was revoked. */
export async function timeToLive(
  id: string, keys: boolean, stop: AbortSignal,
): Promise<Lease | null> {
  const l = await call<{ TTL?: string; grantedTTL?: string; keys?: string[] }>(
    'lease/timetolive', { ID: id, keys }, stop);
  const left = Number(l.TTL ?? 0);
  if (left < 0) return null;
  return { id, left, granted: Number(l.grantedTTL ?? 0), keys: (l.keys ?? []).map(fromBase64) };
}
