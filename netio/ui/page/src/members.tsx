// The table of members, and the details of one.
import { type ComponentChildren } from 'preact';
import { type Activity, type Details, type Peer, recordOf } from './activity';
import { choose, chosen } from './clusterplace';
import { hexID, type Member, members, outage, type Status } from './health';
import { Card, type Column, Command, Omitted, Table } from './parts';
import { amount, newest, quantities as q, type Quantity } from './quantities';

/** A narrow screen has no table header, so each cell has its column's name. */
const labelled = (head: string, content: ComponentChildren) =>
  <><span class="label">{head}</span>{content}</>;

function figure(head: string, of: (m: Member) => number | null, show: (n: number) => string) {
  return {
    head, number: true, by: (m: Member) => of(m) ?? -1,
    cell: (m: Member) => labelled(head, of(m) === null ? <span class="dim">-</span> : show(of(m)!)),
  };
}

/**
 * How many committed entries a member lacks, by the peers of the leader, which alone tracks that.
 * Entries that no quorum has yet are in flight, and no lag.
 */
function lacking(id: string, peers: Peer[]): number | null {
  const matches = peers.filter((p) => !p.learner && !p.pending).map((p) => Number(p.match ?? 0));
  const committed = matches.sort((a, b) => b - a)[Math.floor(matches.length / 2)];
  const match = peers.find((p) => p.id === id)?.match;
  return match ? Math.max(0, committed - Number(match)) : null;
}

/** activity is the serving member's response, from which the verdict comes too. */
export function Members({ status, activity, leader }: {
  status: Status; activity: Activity | null; leader?: string;
}) {
  const me = status.header.member_id;
  const record = (id: string) => recordOf(activity, id, me);
  const peer = (m: Member) => activity?.members?.find((p) => p.id === m.ID);
  const behind = (m: Member) => {
    const entries = lacking(m.ID, record(leader ?? '')?.members ?? []);
    return entries === null ? null : entries + (newest(record(m.ID), q.backlog) ?? 0);
  };
  const column = (of: Quantity) => figure(of.name, (m) => newest(record(m.ID), of), of.show);
  const shown = members.value.find((m) => hexID(m.ID) === chosen('details'));
  const columns: Column<Member>[] = [
    { head: 'Member', by: (m) => m.name ?? '', cell: (m) => <>
      <button type="button" class="quiet" aria-expanded={m === shown}
        onClick={() => choose('details', m === shown ? '' : hexID(m.ID))}>
        {m.name || '(not started)'}
      </button>
      {m.ID === me && <> <span class="dim serving">(this member)</span></>}
    </> },
    { head: 'Role', cell: (m) => <Role member={m} leader={leader} peer={peer(m)} /> },
    { head: 'Status', cell: (m) => <Condition id={m.ID} me={me} activity={activity} /> },
    ...[q.writes, q.reads, q.p99, q.sync, q.memory, q.free].map(column),
    figure('Behind', behind, amount),
    { head: 'Version', cell: (m) => labelled('Version', record(m.ID)?.details?.version ?? '-') },
  ];
  return (
    <Card title="Members" kind="members" wide>
      <Table label="Members" rows={members.value} id={(m) => m.ID} columns={columns} />
      {shown && <Facts member={shown} details={record(shown.ID)?.details} />}
      {status.isLearner && <Omitted>
        This member is a learner, which does not list {activity ? "the members' URLs" : 'its peers'}.
      </Omitted>}
    </Card>
  );
}

function Facts({ member, details }: { member: Member; details?: Details }) {
  return (
    <section aria-label={'Details of ' + (member.name ?? 'a new member')}>
      <dl class="facts">
        <div><dt>ID</dt><dd><code>{hexID(member.ID)}</code></dd></div>
        <div><dt>Client URLs</dt><dd><code>{member.clientURLs?.join(' ') ?? '-'}</code></dd></div>
        <div><dt>Peer URLs</dt><dd><code>{member.peerURLs?.join(' ') ?? '-'}</code></dd></div>
        <div><dt>Data format</dt><dd>{details?.format ?? '-'}</dd></div>
        <div><dt>TLS expiry</dt><dd><Expiry details={details} /></dd></div>
      </dl>
      {/* `endpoint status --cluster` needs a quorum for its member list. */}
      <Command line={'detcdctl ' + (outage.value ? 'top' : 'endpoint status -w table') + ' --cluster'} />
    </section>
  );
}

function Expiry({ details }: { details?: Details }) {
  if (!details?.certificate_expiry_unix_ms) return <>-</>;
  const at = new Date(Number(details.certificate_expiry_unix_ms)).toISOString();
  const style = details.certificate_problems?.length ? 'badge bad' : 'badge';
  return <time class={style} dateTime={at} title={at}>{at.slice(0, 10)}</time>;
}

function Role({ member, leader, peer }: { member: Member; leader?: string; peer?: Peer }) {
  if (peer?.pending) return <span class="badge">pending voter</span>;
  if (member.ID === leader) return <span class="badge accent">leader</span>;
  const follows = Number(leader ?? 0) !== 0 && (!peer || peer.reached);
  const role = member.isLearner ? 'learner' : follows ? 'follower' : 'voter';
  return <span class="badge">{role}</span>;
}

/** A member's condition by all that the verdict uses: its own report, and those of its peers. */
function Condition({ id, me, activity }: { id: string; me: string; activity: Activity | null }) {
  const peer = activity?.members?.find((p) => p.id === id);
  if (!peer || outage.value?.kind === 'silent') return <span class="dim">unknown</span>;
  if (peer.other_cluster) return <span class="badge bad">different cluster</span>;
  if (!peer.reached) return <span class="badge bad">unreachable</span>;
  const views = (activity?.others ?? []).map((o) => (
    { from: o.member, peer: o.members?.find((p) => p.id === id) }));
  const own = id === me ? peer.health : recordOf(activity, id, me)?.health;
  const cause = [own, peer.health, ...views.map((v) => v.peer?.health)]
    .find((health) => health && health !== 'healthy');
  if (cause) return <span class="badge bad">unhealthy ({cause})</span>;
  const cutOff = views.filter((v) => v.peer && !v.peer.reached)
    .map((v) => activity?.members?.find((p) => p.id === v.from)?.name || hexID(v.from));
  if (cutOff.length > 0) return <span class="badge bad">unreachable from {cutOff.join(', ')}</span>;
  if (outage.value) {
    return <span class="dim">{id === me ? 'may be behind' : 'recently connected'}</span>;
  }
  return <>{own ?? 'connected'}</>;
}
