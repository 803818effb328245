// The table of members, and the details of one.
import { useState } from 'preact/hooks';
import { type Activity, type Details, newest, type Peer, recordOf } from './activity';
import { count, ms, rate, size } from './bytes';
import { type Member, members, outage, type Status } from './health';
import { Card, type Column, Command, Table } from './parts';

/** own is the serving member's latest response. all is an older one, with its peers' metrics. */
export function Members({ status, own, all }: {
  status: Status; own: Activity | null; all: Activity | null;
}) {
  const [chosen, choose] = useState('');
  const me = status.header.member_id;
  const record = (id: string) => recordOf(id === me ? own : all, id, me);
  const peer = (m: Member) => own?.members?.find((p) => p.id === m.ID);
  // Only the leader knows how far each member is.
  const matches = record(status.leader ?? '')?.members?.filter((p) => p.match) ?? [];
  const lag = (m: Member) => {
    const match = matches.find((p) => p.id === m.ID)?.match;
    return match ? Math.max(...matches.map((p) => Number(p.match))) - Number(match) : null;
  };
  const figure = (head: string, of: (m: Member) => number | null, show: (n: number) => string) => ({
    head, number: true, by: (m: Member) => of(m) ?? -1,
    cell: (m: Member) => (of(m) === null ? <span class="dim">-</span> : show(of(m)!)),
  });
  const series = (name: string) => (m: Member) => newest(record(m.ID), name);
  const columns: Column<Member>[] = [
    { head: 'Name', by: (m) => m.name ?? '', cell: (m) => <>
      <button type="button" class="quiet" aria-expanded={m.ID === chosen}
        onClick={() => choose(m.ID === chosen ? '' : m.ID)}>{m.name || '(not started)'}</button>
      {m.ID === me && <span class="dim serving"> (this member)</span>}
    </> },
    { head: 'Role', cell: (m) => <Role member={m} leader={status.leader} peer={peer(m)} /> },
    { head: 'Status', cell: (m) => <Condition peer={peer(m)} isMe={m.ID === me}
      health={record(m.ID)?.health} /> },
    figure('Lag (entries)', lag, count),
    figure('Puts', series('puts'), rate),
    figure('Reads', series('ranges'), rate),
    figure('fsync p99', series('sync_p99_ms'), ms),
    figure('Memory', series('resident_bytes'), size),
    figure('Free disk', series('disk_free_bytes'), size),
    { head: 'Version', cell: (m) => record(m.ID)?.details?.version ?? '-' },
  ];
  const shown = members.value.find((m) => m.ID === chosen);
  return (
    <Card title="Members" kind="members" wide>
      <Table label="Members" rows={members.value} id={(m) => m.ID} columns={columns} />
      {shown && <Facts member={shown} details={record(shown.ID)?.details} />}
    </Card>
  );
}

function Facts({ member, details }: { member: Member; details?: Details }) {
  return (
    <section aria-label={'Details of ' + (member.name ?? 'a new member')}>
      <dl class="facts">
        <div><dt>ID</dt><dd><code>{BigInt(member.ID).toString(16)}</code></dd></div>
        <div><dt>Client URLs</dt><dd><code>{member.clientURLs?.join(' ') ?? '-'}</code></dd></div>
        <div><dt>Peer URLs</dt><dd><code>{member.peerURLs?.join(' ')}</code></dd></div>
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

/** peer is the serving member's view of a member, and health is that member's own. */
function Condition({ peer, health, isMe }: { peer?: Peer; health?: string; isMe: boolean }) {
  if (!peer || outage.value?.kind === 'silent') return <span class="dim">unknown</span>;
  if (peer.other_cluster) return <span class="badge bad">different cluster</span>;
  if (!peer.reached) return <span class="badge bad">unreachable</span>;
  const cause = peer.health ?? health;
  if (cause && cause !== 'healthy') return <span class="badge bad">unhealthy ({cause})</span>;
  if (outage.value) return <span class="dim">{isMe ? 'may be behind' : 'recently connected'}</span>;
  return <>{cause ?? 'connected'}</>;
}
