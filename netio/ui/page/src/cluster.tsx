// The cluster view: health, members, events and charts.
import { type Activity, type Details, type Peer, type Problem, recordOf } from './activity';
import { own } from './api';
import { type Bytes, count, fromBase64, plural, readable, size } from './bytes';
import { Hour, SinceOpened } from './charts';
import * as health from './health';
import { hexID, type Member, outage, type Status } from './health';
import { Members } from './members';
import { Bar, Card, KeyLink, Omitted, Table, Trouble, useAsked } from './parts';
import { age, newest, quantities as q, shadowLag } from './quantities';
import { link } from './state';
import { Timeline } from './timeline';
import { Health } from './verdict';

interface Alarm { memberID?: string; alarm?: string }

/** Reads the alarms from a status. The Alarm call would add an entry to the Raft log each time. */
function alarmsOf(status: Status): Alarm[] {
  return (status.errors ?? []).flatMap((error) => {
    const found = /memberID:(\d+)\s+alarm:(\w+)/.exec(error);
    return found ? [{ memberID: found[1], alarm: found[2] }] : [];
  });
}

/** The problems that the web UI detects itself. The banner reports outages. */
function problemsOf(status: Status, members: Member[], alarms: Alarm[], peers: Peer[]): Problem[] {
  const found: Problem[] = [];
  const name = (id?: string) => members.find((m) => m.ID === id)?.name || 'a member';
  for (const a of alarms) {
    if (a.alarm === 'NOSPACE') found.push({ urgent: true, text: 'NOSPACE alarm: the storage quota is exceeded, and puts are rejected.', advice: 'Delete keys and compact, or raise --quota-backend-bytes.' });
    if (a.alarm === 'CORRUPT') found.push({ urgent: true, text: `CORRUPT alarm: ${name(a.memberID)} has diverged from the other members.`, advice: 'Back up a healthy member, then replace the corrupt one.' });
  }
  for (const m of members) {
    if (!m.name) found.push({ text: `A member was added but never started: ${(m.peerURLs ?? []).join(', ')}.`, advice: 'Start it with --initial-cluster-state=existing, or remove it.' });
    const peer = peers.find((p) => p.id === m.ID);
    if (peer && !peer.reached && m.name && m.ID !== status.header.member_id) {
      found.push({ urgent: true, text: `${m.name} is unreachable.`, advice: 'Check that it is running and that its peer URLs are reachable.' });
    }
  }
  const quota = Number(status.dbSizeQuota ?? 0);
  if (quota > 0 && Number(status.dbSizeInUse ?? 0) > 0.8 * quota && !alarms.some((a) => a.alarm === 'NOSPACE')) {
    found.push({ text: 'The database uses over 80% of the storage quota.', advice: 'Delete keys and compact, or raise --quota-backend-bytes.' });
  }
  return found;
}

export function Cluster() {
  const [status, members] = [health.status.value, health.members.value];
  // The verdict, the table and the charts come from one response, so that they agree. It waits up
  // to a second for a member that does not respond.
  const { data, error } = useAsked(
    (stop) => own<Activity>('activity', { others: true, events: true }, stop),
    [status?.header.member_id, !outage.value, status?.leader], 2000);
  if (!status) return <><h1>Cluster</h1><Trouble error={health.refusal.value} /></>;
  // An old response must not pass as current. During an outage the banner says what it is.
  const activity = error && !outage.value ? null : data;
  const me = status.header.member_id;
  const peers = activity?.members ?? [];
  const leader = peers.length > 0 ? peers.find((p) => p.leader)?.id : status.leader;
  const told = activity?.problems;
  const problems = [
    ...(told?.length ? told : problemsOf(status, members, alarmsOf(status), peers)),
    ...members.filter((m) => m.ID !== me)
      .flatMap((m) => certificateProblems(m, recordOf(activity, m.ID, me)?.details)),
  ];
  const behind = activity?.shadow_behind_ms;
  return (
    <>
      <h1>Cluster</h1>
      <Trouble error={health.refusal.value ?? (outage.value ? null : error)} />
      {behind != null && <p class="note" data-test="shadow">
        This is a shadow, at most {shadowLag(Number(behind))} behind its source. It is read-only.
      </p>}
      <Health verdict={error ? undefined : activity?.verdict} fallback={problems} />
      <Members status={status} activity={activity} leader={leader} />
      {activity && <Timeline all={activity} me={me} />}
      <Tiles status={status} activity={activity} leader={leader} />
      {activity ? <Hour activity={activity} members={members} me={me} />
        : !data && <SinceOpened status={status} />}
      {activity && <Busiest activity={activity} />}
    </>
  );
}

function Tiles({ status, activity, leader }: {
  status: Status; activity: Activity | null; leader?: string;
}) {
  const name = health.members.value.find((m) => m.ID === leader)?.name;
  const keys = newest(activity, q.keys);
  const unshipped = newest(activity, q.unshipped);
  return (
    <dl class="tiles">
      <div>
        <dt>Leader</dt>
        <dd data-test="leader">{name ?? (Number(leader ?? 0) ? hexID(leader!) : 'none')}</dd>
        <small>term {count(status.raftTerm ?? 0)}</small>
      </div>
      <div>
        <dt>Revision</dt><dd class="revision">{status.header.revision ?? 0}</dd>
        <small>{keys === null ? 'increases with each write' : plural(keys, 'key')}</small>
      </div>
      <DataTile status={status} activity={activity} />
      {!activity && <div>
        <dt>API</dt><dd>{status.version}</dd><small>compatible etcd version</small>
      </div>}
      {unshipped !== null && <div>
        <dt>{q.unshipped.name}</dt><dd>{age(unshipped)}</dd>
        <small>age of the oldest write that is not backed up</small>
      </div>}
    </dl>
  );
}

/** Any member can raise NOSPACE, so the lowest quota counts. */
function DataTile({ status, activity }: { status: Status; activity: Activity | null }) {
  const me = status.header.member_id;
  const used = Number(status.dbSizeInUse ?? 0);
  const quotas = health.members.value
    .map((m) => ({ name: m.name, bytes: newest(recordOf(activity, m.ID, me), q.quota) }))
    .filter((m) => m.bytes !== null)
    .map((m) => ({ ...m, bytes: m.bytes! > 0 ? m.bytes! : Infinity }));
  const quota = quotas.length > 0 ? Math.min(...quotas.map((m) => m.bytes))
    : Number(status.dbSizeQuota ?? 0);
  const lowest = quotas.filter((m) => m.bytes === quota).map((m) => m.name);
  return (
    <div data-test="data">
      <dt>{q.data.name}</dt><dd>{size(newest(activity, q.data) ?? used)}</dd>
      {quota > 0 && quota < Infinity ? <>
        <Bar part={used / quota} label="Quota usage" />
        <small>
          of {size(quota)} quota
          {lowest.length < quotas.length && ` on ${lowest.join(', ')}; the others have more`}
        </small>
      </> : <small>no quota</small>}
    </div>
  );
}

/** Another member's warnings, under its name: in the web UI, "this member" is the serving one. */
function certificateProblems(member: Member, details?: Details): Problem[] {
  return (details?.certificate_problems ?? []).map((p) => (
    { ...p, text: p.text.replace('This member', () => member.name || 'A new member') }));
}

function Written({ name }: { name: Bytes }) {
  if (name === '') return <span class="dim">(all others)</span>;
  return name.endsWith('/') ? <a class="key" href={link('keys', { in: name })}>{readable(name)}</a> : <KeyLink name={name} />;
}

function Busiest({ activity }: { activity: Activity }) {
  const lists = [
    { by: 'key', head: 'Key or prefix', rows: activity.prefixes,
      cell: (name: Bytes) => <Written name={name} /> },
    { by: 'client', head: 'User or address', rows: activity.users, cell: readable },
  ].filter((list) => list.rows?.length);
  if (lists.length === 0) return null;
  return (
    <div class="columns">{lists.map(({ by, head, rows, cell }) => (
      <Card key={by} title={'Recent writes by ' + by}>
        <Table label={'Recent writes by ' + by} rows={rows!} id={(b) => b.name ?? ''} columns={[
          { head, cell: (b) => cell(fromBase64(b.name)) },
          { head: 'Writes', number: true, cell: (b) => count(b.writes ?? 0) },
        ]} />
        <Omitted>Only the busiest of the last 5 minutes. Large counts are estimates.</Omitted>
      </Card>))}
    </div>
  );
}
