// A lease, and the keys of locks and elections that are named after it.
import { call, noLease } from './api';
import { type Bytes, fromBase64 } from './bytes';

/** left and granted are seconds. */
export interface Lease { id: string; left: number; granted: number; keys: Bytes[] }

/** A lease's id as the command line prints it. */
export const leaseName = (id: string): string => BigInt(id).toString(16);

/** Whether a key is named as the client libraries name a place in a lock or an election. */
export function inQueue(key: Bytes, lease: string): boolean {
  return lease !== noLease && key.endsWith('/' + leaseName(lease));
}

/** What the leader says of a lease; null: it has ended. */
export async function timeToLive(
  id: string, keys: boolean, stop: AbortSignal,
): Promise<Lease | null> {
  const l = await call<{ TTL?: string; grantedTTL?: string; keys?: string[] }>(
    'lease/timetolive', { ID: id, keys }, stop);
  const left = Number(l.TTL ?? 0);
  if (left < 0) return null;
  return { id, left, granted: Number(l.grantedTTL ?? 0), keys: (l.keys ?? []).map(fromBase64) };
}
