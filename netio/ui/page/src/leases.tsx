// Leases, and the locks and elections that use them.
import { call, type KeyValue, noLease, range } from './api';
import { type Bytes, count, decode, duration, plural, readable } from './bytes';
import { outage, withMajority } from './health';
import { inQueue, type Lease, leaseName, timeToLive } from './lease';
import { Card, Command, KeyLink, Table, Trouble, useAsked } from './parts';

/** A lock or an election. The oldest key under its name is the holder. */
interface Queue { name: Bytes; waiting: KeyValue[] }
/**
 * The leases, and the possible lock names. Without a quorum a member lists no leases. The names
 * then come from its keys, and `partly` is set if not all were read.
 */
interface Listed { leases: { found: Lease[]; inAll: number } | null; names: Bytes[]; partly?: boolean }

const most = 300; // leases whose keys are fetched
const atOnce = 3; // requests: a browser has six connections, and health.ts needs two of them
const mostKeys = 20_000; // keys searched for locks

const namesOf = (keys: Bytes[]) => [...new Set(keys.map((k) => k.slice(0, k.lastIndexOf('/') + 1)))];

async function byLeader(stop: AbortSignal): Promise<Listed> {
  const { leases = [] } = await call<{ leases?: { ID: string }[] }>('lease/leases', {}, stop);
  const ids = leases.slice(0, most).map((l) => l.ID);
  const found: Lease[] = [];
  for (let i = 0; i < ids.length; i += atOnce) {
    const some = await Promise.all(ids.slice(i, i + atOnce).map((id) => timeToLive(id, true, stop)));
    found.push(...some.filter((l) => l !== null));
  }
  const queued = found.flatMap((l) => l.keys.filter((k) => inQueue(k, l.id)));
  return { leases: { found, inAll: leases.length }, names: namesOf(queued) };
}

/** Finds locks by key names, as a keys-only range omits leases. */
async function byKeys(stop: AbortSignal): Promise<Listed> {
  const { keys, more } = await range('', { end: '\0', limit: mostKeys, keysOnly: true }, stop);
  const likely = keys.map((k) => k.key).filter((k) => /\/[0-9a-f]{10,16}$/.test(k));
  return { leases: null, names: namesOf(likely), partly: more };
}

async function queuesOf(names: Bytes[], stop: AbortSignal): Promise<Queue[]> {
  const queues: Queue[] = [];
  for (const name of names.toSorted().slice(0, 100)) {
    // Clients wait for every older key under the name, even one without a lease.
    const { keys } = await range(name, { end: name.slice(0, -1) + '0', limit: 100 }, stop);
    keys.sort((a, b) => a.create - b.create);
    if (keys.some((k) => inQueue(k.key, k.lease))) queues.push({ name, waiting: keys });
  }
  return queues;
}

export function Leases() {
  const { data, error } = useAsked(
    async (stop) => await withMajority(byLeader, stop) ?? byKeys(stop), [null, !outage.value], 4000);
  const queues = useAsked(async (stop) => data && queuesOf(data.names, stop), [null, data]);
  const leases = data?.leases;
  return (
    <>
      <h1>Leases and locks</h1>
      <Trouble error={error ?? queues.error} />
      {!data && !error && <p class="dim">Loading…</p>}
      {data && !leases && <p class="note">
        Without quorum, leases cannot be listed and do not expire. These locks were found
        among {data.partly ? `the first ${count(mostKeys)} of ` : ''}this member's keys.
      </p>}
      {data && <>
        <Card title="Locks and elections" wide>
          <Table label="Locks and elections" rows={queues.data ?? []} id={(q) => q.name}
            empty={queues.data ? 'No active locks or elections.' : 'Loading…'} columns={[
            { head: 'Name', by: (q) => q.name, cell: (q) => <KeyLink name={q.waiting[0].key} short={q.name.slice(0, -1)} /> },
            { head: 'Holder', cell: (q) => <Holder kv={q.waiting[0]} /> },
            { head: 'Create revision', number: true, by: (q) => q.waiting[0].create, cell: (q) => q.waiting[0].create },
            { head: 'Waiters', by: (q) => q.waiting.length, cell: (q) => q.waiting.length < 2 ? <span class="dim">none</span>
              : <details><summary>{count(q.waiting.length - 1)}</summary><ol>{q.waiting.slice(1).map((k) => <li key={k.key}><Holder kv={k} /></li>)}</ol></details> },
          ]} />
        </Card>
        {leases && <Card title="Leases" wide extra={<span class="dim">{plural(leases.inAll, 'lease')}{leases.inAll > most ? `, showing the first ${most}` : ''}</span>}>
          <Table label="Leases" rows={leases.found} id={(l) => l.id} columns={[
            { head: 'Lease ID', cell: (l) => <code>{leaseName(l.id)}</code> },
            { head: 'Remaining TTL', number: true, by: (l) => l.left, cell: (l) => duration(l.left) },
            { head: 'Granted TTL', number: true, by: (l) => l.granted, cell: (l) => duration(l.granted) },
            { head: 'Keys', by: (l) => l.keys.length, cell: (l) => l.keys.length === 0 ? <span class="dim">none</span> : l.keys.length === 1 ? <KeyLink name={l.keys[0]} />
              : <details><summary>{plural(l.keys.length, 'key')}</summary><ul class="plain">{l.keys.slice(0, 100).map((k) => <li key={k}><KeyLink name={k} /></li>)}</ul></details> },
          ]} />
          <Command line="detcdctl lease list" />
        </Card>}
      </>}
    </>
  );
}

function Holder({ kv }: { kv: KeyValue }) {
  const text = decode(kv.value);
  const lease = kv.lease === noLease
    ? <span class="badge bad">no lease: never expires</span>
    : <span class="dim">lease {leaseName(kv.lease)}</span>;
  return <>{text ? <strong>{text.length > 80 ? text.slice(0, 80) + '…' : text}</strong> : null} {lease}{text === null && readable(kv.value).slice(0, 20)}</>;
}
