// Leases, and the locks and elections that use them.
import { type ComponentChildren } from 'preact';
import { useRef } from 'preact/hooks';
import { below, call, Failure, type KeyValue, noLease, range } from './api';
import { type Bytes, count, duration, operands, plural, readable, size } from './bytes';
import { outage } from './health';
import { inQueue, type Lease, leaseID, leaseName, timeToLive } from './lease';
import { findLocks, type LockNames, prefixOf } from './locks';
import { askEach, useShown } from './paging';
import { Card, Command, KeyLink, Omitted, Table, Trouble, useAsked } from './parts';
import { isSecret } from './secret';
import { go, here, link, place, useParam } from './state';
import { meaning } from './value';
import { atVoter } from './voter';

const rowsPerPage = 50;
const refreshMs = 4000;
/** How many key names are fetched from a server that cannot search for locks. */
const keysPerSearch = 200_000;

/** Turns a permission error into a result, so that the rest of the view still loads. */
function orDenied<T>(request: Promise<T>): Promise<T | 'denied'> {
  return request.catch((e) => {
    if (e instanceof Failure && e.denied) return 'denied';
    throw e;
  });
}

async function listLeases(stop: AbortSignal): Promise<string[]> {
  const { leases = [] } = await call<{ leases?: { ID: string }[] }>('lease/leases', {}, stop);
  return leases.map((l) => l.ID);
}

export function Leases() {
  const [limit, searchMore] = useShown(keysPerSearch);
  const leasePages = useShown(rowsPerPage); // here, so that it outlasts an outage
  const searchMs = useRef(0);
  // An open tab must not keep a large store busy.
  const pauseMs = () => Math.max(refreshMs, 10 * searchMs.current);
  const { data, error } = useAsked(async (stop) => {
    const ids = await orDenied(atVoter(listLeases, stop));
    const began = Date.now();
    const locks = await findLocks(ids === 'denied' ? null : ids, limit, stop);
    searchMs.current = Date.now() - began;
    return { ids, locks };
  }, [null, !outage.value, limit], pauseMs);
  return (
    <>
      <h1>Leases and locks</h1>
      <Trouble error={error} />
      {!data && !error && <p class="dim">Loading…</p>}
      {data?.ids === null && <p class="note">
        {outage.value ? 'Without quorum, leases cannot be listed and do not expire.'
          : 'This member is a learner, and cannot list leases.'}
        {' '}These locks are from its own copy of the keys.
      </p>}
      {data && <Locks found={data.locks} searchMore={searchMore} />}
      {data?.ids && <LeaseList pages={leasePages} complete={data.ids !== 'denied'}
        ids={data.ids === 'denied' ? data.locks.leases : data.ids} />}
    </>
  );
}

/** A key in a lock's queue. label is its value, if that may be shown. */
interface Contender { kv: KeyValue; label: string }
/** A lock or election. oldest are the first of its length keys, or null if a read is denied. */
interface Queue { prefix: Bytes; oldest: Contender[] | null; length: number }

/** The longest value that is shown beside a contender. */
const maxLabelBytes = 80;

async function contender(kv: KeyValue): Promise<Contender> {
  if (kv.value === '') return { kv, label: '' };
  if (kv.value.length > maxLabelBytes) return { kv, label: `(${size(kv.value.length)} value)` };
  const means = await meaning(kv.value);
  return { kv, label: isSecret(kv.key, means) ? '(secret value)' : readable(kv.value) };
}

/** etcd's clients wait for every older key under the prefix, even one without a lease. */
async function queueOf(prefix: Bytes, limit: number, stop: AbortSignal): Promise<Queue> {
  const options = { end: below(prefix), limit, oldestFirst: true };
  const read = await orDenied(range(prefix, options, stop));
  if (read === 'denied') return { prefix, oldest: null, length: 0 };
  return { prefix, oldest: await Promise.all(read.keys.map(contender)), length: read.count };
}

/** The lock that sample belongs to. Null if it is released, or the key only looks like a lock's. */
async function lockOf(sample: Bytes, stop: AbortSignal): Promise<Queue | null> {
  const queue = await queueOf(prefixOf(sample), 1, stop);
  if (queue.oldest?.length === 0) return null;
  const isLock = (kv?: KeyValue) => kv && inQueue(kv.key, kv.lease);
  if (isLock(queue.oldest?.[0].kv)) return queue;
  return isLock((await range(sample, {}, stop)).keys[0]) ? queue : null;
}

/** A render's newest value. A poll reads it there, as a restart for each one might never finish. */
function useNewest<T>(value: T): { current: T } {
  const ref = useRef(value);
  ref.current = value;
  return ref;
}

function Locks({ found, searchMore }: { found: LockNames; searchMore: () => void }) {
  const [shown, more] = useShown(rowsPerPage);
  const [open, setOpen] = useParam('waiters');
  const newest = useNewest(found);
  const { data, error } = useAsked(async (stop) => {
    const { samples, stoppedAfter } = newest.current;
    const asked = await askEach(samples.slice(0, shown), (sample) => lockOf(sample, stop));
    const queues = asked.filter((q) => q !== null);
    return { queues, total: samples.length - asked.length + queues.length, stoppedAfter };
  }, [null, shown, found.stoppedAfter, found.samples.length > 0], refreshMs);
  const none = data?.stoppedAfter || data?.total
    ? 'None found so far.' : 'No active locks or elections.';
  return (
    <Card title="Locks and elections" wide kind="stacked">
      <Trouble error={error} />
      <Table label="Locks and elections" rows={data?.queues ?? []} id={(q) => q.prefix}
        empty={data ? none : 'Loading…'} columns={[
          { head: 'Name', by: (q) => q.prefix, cell: (q) => (
            <a class="key" href={link('keys', { in: q.prefix })}>
              {readable(q.prefix.slice(0, -1)) || '""'}</a>) },
          { head: 'Holder', cell: (q) => (q.oldest ? <Who prefix={q.prefix} {...q.oldest[0]} />
            : <span class="dim">unknown: you may read only some of its keys</span>) },
          { head: 'Create revision', number: true, by: (q) => q.oldest?.[0].kv.create ?? 0,
            cell: (q) => q.oldest?.[0].kv.create },
          { head: 'Waiters', by: (q) => q.length, cell: (q) => q.oldest && (q.length < 2
            ? <span class="dim">none</span>
            : <Disclosure label={count(q.length - 1)} open={open === q.prefix}
              set={(on) => setOpen(on ? q.prefix : '')}><Waiters prefix={q.prefix} /></Disclosure>) },
        ]} />
      {data && <Omitted shown={data.queues.length} of={data.total} what="locks" more={more}>
        Sorting applies only to these.</Omitted>}
      {data?.stoppedAfter && <Omitted more={searchMore} label="Continue search">
        Only the first {count(data.stoppedAfter)} keys were searched.
      </Omitted>}
    </Card>
  );
}

/** Renders its children only while it is open. */
function Disclosure({ label, open, set, children }: {
  label: string; open: boolean; set: (open: boolean) => void; children: ComponentChildren;
}) {
  return (
    <details open={open}>
      <summary onClick={(e) => { e.preventDefault(); set(!open); }}>{label}</summary>
      {open && children}
    </details>
  );
}

function Waiters({ prefix }: { prefix: Bytes }) {
  const [shown, more] = useShown(2 * rowsPerPage);
  const { data, error } = useAsked(
    (stop) => queueOf(prefix, shown + 1, stop), [null, shown], refreshMs);
  const waiters = data?.oldest?.slice(1) ?? [];
  return (
    <>
      <Trouble error={error} />
      <ol class="waiters">
        {waiters.map((c) => <li key={c.kv.key}><Who prefix={prefix} {...c} /></li>)}
      </ol>
      {data && <Omitted shown={waiters.length} of={data.length - 1} what="waiters" more={more} />}
    </>
  );
}

function Who({ prefix, kv, label }: Contender & { prefix: Bytes }) {
  const name = kv.key.slice(prefix.length);
  const nested = name.includes('/');
  return (
    <>
      {label && <strong class="label">{label} </strong>}
      {inQueue(kv.key, kv.lease) && !nested
        ? <a href={link('keys', { key: kv.key })}>lease {leaseName(kv.lease)}</a>
        : <KeyLink name={kv.key} short={name} />}
      {kv.lease === noLease && <> <span class="badge bad">no lease: never expires</span></>}
      {nested && <span class="dim"> (nested key: detcd's Lock and Election services skip it)</span>}
    </>
  );
}

/** A lease, whose keys are null if the user may not read all of them. */
type Row = Omit<Lease, 'keys'> & { keys: Bytes[] | null };

async function rowOf(id: string, stop: AbortSignal): Promise<Row | null> {
  const lease = await orDenied(timeToLive(id, true, stop));
  if (lease !== 'denied') return lease;
  const bare = await timeToLive(id, false, stop);
  return bare && { ...bare, keys: null };
}

function LeaseList({ ids, complete, pages: [shown, more] }: {
  ids: string[]; complete: boolean; pages: ReturnType<typeof useShown>;
}) {
  const [open, setOpen] = useParam('keys');
  const chosen = leaseID(place.value.at.lease ?? '');
  const newest = useNewest(ids);
  const { data, error } = useAsked(async (stop) => {
    const all = chosen ? [chosen] : newest.current;
    const asked = await atVoter(
      (stop) => askEach(all.slice(0, shown), (id) => rowOf(id, stop)), stop);
    const rows = asked?.filter((l) => l !== null) ?? [];
    return asked && { rows, total: all.length - asked.length + rows.length };
  }, [chosen, shown, ids.length > 0], refreshMs);
  const none = chosen ? 'This lease has expired, or was revoked.' : 'None.';
  return (
    <Card title="Leases" wide kind="stacked"
      extra={complete && data && !chosen && <span class="dim">{plural(data.total, 'lease')}</span>}>
      <Trouble error={error} />
      <Table label="Leases" rows={data?.rows ?? []} id={(l) => l.id}
        empty={data ? none : 'Loading…'} columns={[
          { head: 'Lease ID', cell: (l) => <code>{leaseName(l.id)}</code> },
          { head: 'Remaining TTL', number: true, by: (l) => l.left, cell: (l) => duration(l.left) },
          { head: 'Granted TTL', number: true, by: (l) => l.granted,
            cell: (l) => duration(l.granted) },
          { head: 'Keys', by: (l) => l.keys?.length ?? 0, cell: ({ id, keys }) => (
            !keys?.length ? <span class="dim">{keys ? 'none' : 'you may not read all'}</span>
              : keys.length === 1 ? <KeyLink name={keys[0]} />
                : <Disclosure label={plural(keys.length, 'key')} open={open === leaseName(id)}
                  set={(on) => setOpen(on ? leaseName(id) : '')}>
                  <KeyList keys={keys} />
                </Disclosure>
          ) },
        ]} />
      {chosen ? <Omitted more={() => go(here({ lease: '' }))} label="Show all leases" />
        : data && <Omitted shown={data.rows.length} of={data.total} what="leases" more={more}>
          Sorting applies only to these.</Omitted>}
      {!complete && !chosen && <Omitted>
        Your roles do not allow listing leases. These are the leases of the locks above.
      </Omitted>}
      <Command line={chosen ? `detcdctl lease timetolive --keys ${operands(leaseName(chosen))}`
        : 'detcdctl lease list'} />
    </Card>
  );
}

function KeyList({ keys }: { keys: Bytes[] }) {
  const [shown, more] = useShown(2 * rowsPerPage);
  return (
    <>
      <ul class="plain">
        {keys.toSorted().slice(0, shown).map((k) => <li key={k}><KeyLink name={k} /></li>)}
      </ul>
      <Omitted shown={shown} of={keys.length} what="keys" more={more} />
    </>
  );
}
