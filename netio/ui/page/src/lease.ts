// Leases, and the lock and election keys that are named after them.
import { call, noLease } from './api';
import { type Bytes, fromBase64 } from './bytes';

/** left and granted are seconds. */
export interface Lease { id: string; left: number; granted: number; keys: Bytes[] }

/** A lease's id as the command line prints it: Go's %016x. */
export function leaseName(id: string): string {
  const hex = BigInt(id).toString(16);
  return hex.startsWith('-') ? '-' + hex.slice(1).padStart(15, '0') : hex.padStart(16, '0');
}

/** The id that a lease's hexadecimal name stands for, or null if it is no such name. */
export function leaseID(name: string): string | null {
  const [, sign, digits] = /^(-?)([0-9a-f]{1,16})$/.exec(name) ?? [];
  return digits ? sign + BigInt('0x' + digits) : null;
}

/** Whether a key is named like a client library's lock or election key. */
export function inQueue(key: Bytes, lease: string): boolean {
  return lease !== noLease && key.endsWith('/' + BigInt(lease).toString(16));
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
