// The cluster view: health, members, events and charts.
import { type Activity, type Details, newest, type Peer, type Problem } from './activity';
import { own } from './api';
import { type Bytes, count, duration, fromBase64, plural, readable, size } from './bytes';
import { Hour, SinceOpened } from './charts';
import * as health from './health';
import { type Member, outage, type Status } from './health';
import { Members } from './members';
import { Bar, Card, KeyLink, Table, Trouble, useAsked } from './parts';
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
  // The calls are independent, so that none waits for a slower one.
  const [status, members] = [health.status.value, health.members.value];
  const activity = useAsked((stop) => own<Activity>('activity', {}, stop), [null, !outage.value], 2000);
  // A separate call, as it waits for unresponsive members. News in the first call repeats it early.
  const news = [activity.data?.problems?.length, activity.data?.members?.map((p) => p.health)];
  const { data: fetched, error: stale } = useAsked(
    async (stop) => activity.data && own<Activity>('activity', { others: true, events: true }, stop),
    [null, !activity.data, news.join(), status?.leader], 5000);
  if (!status) return <><h1>Cluster</h1><Trouble error={health.refusal.value} /></>;
  const peers = activity.data?.members ?? [];
  const told = activity.data?.problems;
  const isMe = (m: Member) => m.ID === status.header.member_id;
  const details = (m: Member) =>
    (isMe(m) ? activity.data : fetched?.others?.find((o) => o.member === m.ID))?.details;
  const problems = [
    ...(told?.length ? told : problemsOf(status, members, alarmsOf(status), peers)),
    ...members.filter((m) => !isMe(m)).flatMap((m) => certificateProblems(m, details(m))),
  ];
  const quota = Number(status.dbSizeQuota ?? 0);
  const stored = Number(status.dbSizeInUse ?? 0);
  const leader = members.find((m) => m.ID === status.leader);
  const keys = newest(activity.data, 'keys');
  const unshipped = newest(activity.data, 'unshipped_seconds');
  const behind = activity.data?.shadow_behind_ms;
  return (
    <>
      <h1>Cluster</h1>
      <Trouble error={health.refusal.value} />
      {behind != null && <p class="note" data-test="shadow">
        This is a shadow, at most {duration(Math.ceil(Number(behind) / 1000))} behind its source.
        It is read-only.
      </p>}
      <Health verdict={stale ? undefined : fetched?.verdict} fallback={problems} />
      <Members status={status} own={activity.data} all={fetched} />
      {fetched && <Timeline all={fetched} me={status.header.member_id} />}
      <dl class="tiles">
        <div><dt>Leader</dt><dd data-test="leader">{leader?.name ?? (Number(status.leader ?? 0) ? 'unknown' : 'none')}</dd><small>term {count(status.raftTerm ?? 0)}</small></div>
        <div><dt>Revision</dt><dd class="revision">{status.header.revision ?? 0}</dd><small>{keys === null ? 'increases with each write' : plural(keys, 'key')}</small></div>
        <div><dt>Database size</dt><dd>{size(stored)}</dd>{quota > 0 ? <><Bar part={stored / quota} label="Quota usage" /><small>of {size(quota)} quota</small></> : <small>no quota</small>}</div>
        {!activity.data && <div>
          <dt>API</dt><dd>{status.version}</dd><small>compatible etcd version</small>
        </div>}
        {unshipped !== null && <div>
          <dt>Continuous backup</dt>
          <dd>{unshipped < 1 ? 'up to date' : `${duration(unshipped)} behind`}</dd>
          <small>{unshipped < 1 ? 'all writes uploaded' : 'newer writes not yet uploaded'}</small>
        </div>}
      </dl>
      {activity.data ? <Hour activity={activity.data} fetched={fetched} members={members} me={status.header.member_id} /> : <SinceOpened status={status} />}
      {activity.data && <Busiest activity={activity.data} />}
    </>
  );
}

/** Another member's warnings, under its name: in the web UI, "this member" is the serving one. */
function certificateProblems(member: Member, details?: Details): Problem[] {
  return (details?.certificate_problems ?? []).map((p) => (
    { ...p, text: p.text.replace('This member', () => member.name || 'A new member') }));
}

function Written({ name }: { name: Bytes }) {
  if (name === '') return <span class="dim">other keys</span>;
  return name.endsWith('/') ? <a class="key" href={link('keys', { in: name })}>{readable(name)}</a> : <KeyLink name={name} />;
}

function Busiest({ activity }: { activity: Activity }) {
  const { prefixes = [], users = [] } = activity;
  if (prefixes.length + users.length === 0) return null;
  return (
    <div class="columns">
      {prefixes.length > 0 && <Card title="Top prefixes by writes">
        <Table label="Top prefixes by writes" rows={prefixes} id={(b) => b.name ?? ''} columns={[
          { head: 'Prefix', cell: (b) => <Written name={fromBase64(b.name)} /> }, { head: 'Writes', number: true, cell: (b) => count(b.writes ?? 0) }]} />
      </Card>}
      {users.length > 0 && <Card title="Top users by writes">
        <Table label="Top users by writes" rows={users} id={(b) => b.name ?? ''} columns={[
          { head: 'User', cell: (b) => readable(fromBase64(b.name)) || '(anonymous)' }, { head: 'Writes', number: true, cell: (b) => count(b.writes ?? 0) }]} />
      </Card>}
    </div>
  );
}
