// The outage banner of every view: the problem, the remedy, and links to other members.
import { useEffect, useState } from 'preact/hooks';
import { type Activity } from './activity';
import { asksForLogin, own } from './api';
import { duration } from './bytes';
import { members, type Outage, status } from './health';
import { useAsked } from './parts';

export function Banner({ outage }: { outage: Outage }) {
  const [now, tick] = useState(Date.now());
  useEffect(() => {
    const timer = setInterval(() => tick(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  const me = members.value.find((m) => m.ID === status.value?.header.member_id);
  const who = me?.name ? `Member ${me.name}` : 'This member';
  // Screen readers must not announce the time every second.
  const time = <span aria-live="off">{duration(Math.max(1, (now - outage.since) / 1000))}</span>;
  return (
    <div class="banner" role="alert">
      {outage.kind === 'silent'
        ? <p><strong>{who} has been unreachable for {time}.</strong>
          {status.value && ' Showing the last known state.'} Reconnecting
          automatically.<Elsewhere /></p>
        : <p><strong>{who} has had no quorum for {time}. Writes are unavailable.</strong>{' '}
          {asksForLogin.value ? 'Logging in requires quorum.' : 'The data shown may be stale.'}{' '}
          <Remedy /><Elsewhere /></p>}
    </div>
  );
}

/** The cause and its remedy. Only quorum loss calls for restarts, which would worsen a split. */
function Remedy() {
  const body = { seconds: 1, others: true };
  const { data } = useAsked(
    async (stop) => (asksForLogin.value ? null : own<Activity>('activity', body, stop)), [], 1000);
  if (data?.verdict && ['split', 'degraded'].includes(data.verdict.state)) {
    return <>{data.verdict.summary.text}. {data.verdict.summary.advice}</>;
  }
  const names = (data?.members ?? []).filter((m) => !m.reached && m.name).map((m) => m.name!);
  const list = new Intl.ListFormat('en').format(names.sort());
  return (
    <>
      {names.length > 0 && `${list} ${names.length === 1 ? 'is' : 'are'} unreachable. `}
      Restart the failed members, or check the network. If they are permanently lost, see{' '}
      <code>docs/disaster-recovery.md#recover-from-quorum-loss</code>.
    </>
  );
}

/** Links to this view on the other members. `detcdctl ui` fails over by itself. */
function Elsewhere() {
  const others = members.value.filter((m) => m.ID !== status.value?.header.member_id)
    .map((m) => ({ name: m.name, url: m.clientURLs?.find((u) => /^https?:\/\//.test(u)) }))
    .filter((m) => m.url);
  if (location.pathname !== '/ui/' || others.length === 0) return null;
  return (
    <> Try another member:{others.map((m) => (
      <a key={m.url} href={`${m.url}/ui/${location.hash}`}>{m.name}</a>))}</>
  );
}
