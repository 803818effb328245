// Finds the locks and elections. Their keys are named NAME/LEASE, and the oldest is the holder.
import { Failure, find } from './api';
import { type Bytes } from './bytes';
import { inQueue, leaseID } from './lease';
import { keysFrom } from './rights';

export interface LockNames {
  /** A key of each lock, by the locks' names. One that searchHere found may only look like it. */
  samples: Bytes[];
  /** The leases of these keys. */
  leases: string[];
  /** The number of keys searched, if others remain. */
  stoppedAfter?: number;
}

/** A step of the search: lock keys, the number of keys searched, and where to continue. */
interface Step { keys: Bytes[]; searched: number; next: Bytes | null }

/** The prefix that a lock key shares with the lock's other keys. */
export const prefixOf = (key: Bytes): Bytes => key.slice(0, key.lastIndexOf('/') + 1);
const lastSegment = (key: Bytes) => key.slice(prefixOf(key).length);

/** The server cannot search for locks: it is etcd, or detcd 0.4.0 or older. */
let serverLacksSearch = false;

async function searchAtServer(from: Bytes, stop: AbortSignal): Promise<Step | null> {
  if (serverLacksSearch) return null;
  const found = await find({ locks: true, from, limit: 1000 }, stop).catch((e) => {
    if (e instanceof Failure && e.status === 400 && /locks/.test(e.message)) return null;
    throw e;
  });
  // An older member ignores the option, and returns any keys without their leases.
  serverLacksSearch = !found || found.keys.some((k) => !inQueue(k.key, k.lease));
  return serverLacksSearch ? null : { ...found!, keys: found!.keys.map((k) => k.key) };
}

/** Reads all key names. etcd omits their leases, so the name's last segment has to tell. */
async function searchHere(from: Bytes, leases: Set<string> | null, stop: AbortSignal) {
  const { keys, more } = await keysFrom('', from, 10_000, stop);
  const isLock = (key: Bytes) => /\/-?[1-9a-f][0-9a-f]*$/.test(key) && (leases
    ? leases.has(leaseID(lastSegment(key)) ?? '')
    : /\/[0-9a-f]{10,16}$/.test(key)); // as long as the IDs that a server generates
  const next = more ? keys.at(-1) + '\0' : null;
  return { keys: keys.filter(isLock), searched: keys.length, next };
}

/**
 * Searches the keys that the user may read. It needs no quorum. If it has to fetch their names, it
 * stops after limit. leases are the IDs of all leases, if they are known.
 */
export async function findLocks(
  leases: string[] | null, limit: number, stop: AbortSignal,
): Promise<LockNames> {
  const known = leases && new Set(leases);
  const byPrefix = new Map<Bytes, Bytes>();
  const used = new Set<string>();
  let searched = 0;
  let from: Bytes | null = '';
  while (from !== null && !(serverLacksSearch && searched >= limit)) {
    const step: Step = await searchAtServer(from, stop) ?? await searchHere(from, known, stop);
    for (const key of step.keys) {
      byPrefix.set(prefixOf(key), key);
      used.add(leaseID(lastSegment(key))!);
    }
    searched += step.searched;
    from = step.next;
  }
  const stoppedAfter = from === null ? undefined : searched;
  const samples = [...byPrefix.keys()].sort().map((prefix) => byPrefix.get(prefix)!);
  return { samples, leases: [...used], stoppedAfter };
}
