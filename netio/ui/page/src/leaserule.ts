// Decides which lease a written key gets.
import { type KeyValue, noLease } from './api';
import { type Bytes, duration } from './bytes';
import { inQueue, leaseName } from './lease';

/** How a write's lease affects it, and the preview's text. */
interface LeaseRule { then: 'write' | 'ask' | 'refuse'; text: string; warns?: boolean }

/**
 * The rules of `detcdctl restore`: a key gets its former lease, and expires with it. Only a
 * currently deleted key may be restored without it, as with --ended-leases. A key that would block
 * a lock or an election is never written. left is the lease's TTL in seconds, or null if unknown.
 */
export function leaseRule(
  name: Bytes, now: KeyValue | null, value: Bytes, lease: string, left: number | null,
): LeaseRule {
  if (lease === (now?.lease ?? noLease)) {
    return { then: 'write', text: lease === noLease ? '' : `The key keeps its lease ${leaseName(lease)}.` };
  }
  const refuse = (text: string): LeaseRule => ({ then: 'refuse', text, warns: true });
  if (now && inQueue(name, now.lease)) {
    return refuse('The key belongs to a lock or election, and must keep its lease.');
  }
  if (lease === noLease) {
    const text = 'This version had no lease. The key will be detached from lease ' +
      `${leaseName(now!.lease)}, and will never expire.`;
    return { then: 'write', text, warns: true };
  }
  const queued = inQueue(name, lease);
  if (queued && value === '') { // election keys hold the candidate's name
    return refuse('A lock key cannot be restored. Its former owner would never release it, ' +
      'which would block all other clients.');
  }
  const its = `The key was attached to lease ${leaseName(lease)}`;
  if (left === null) return { then: 'refuse', text: `${its}. Checking its TTL…` };
  if (left > 0) {
    const text = `${its}, and will be reattached. The lease expires in ${duration(left)}, ` +
      'unless it is renewed.';
    return queued ? { then: 'write', warns: true, text: `${text} If the key is a candidate in ` +
      'an election, it blocks later candidates until then.' } : { then: 'write', text };
  }
  if (now) return refuse(`${its}, which expired or was revoked. This version cannot be restored.`);
  const ended = `${its}, which expired or was revoked.`;
  return queued ? refuse(`${ended} Without a lease it could block a lock or election forever.`)
    : { then: 'ask', text: ended, warns: true };
}
