// The outage banner of every view: the problem, the remedy, and links to other members.
import { useEffect, useState } from 'preact/hooks';
import { type Activity, type Verdict } from './activity';
import { asksForLogin, own } from './api';
import { duration } from './bytes';
import { members, type Outage, status } from './health';
import { Linked } from './manual';
import { useAsked } from './parts';

/** The states of a verdict that explain why a call that needs a quorum gets no response. */
const explaining = ['split', 'no_quorum', 'degraded'];
/** How long a verdict outlasts failed or late calls, in milliseconds. Outages cause both. */
const verdictLifetime = 15_000;

export function Banner({ outage }: { outage: Outage }) {
  const [now, tick] = useState(Date.now());
  useEffect(() => {
    const timer = setInterval(() => tick(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  const silent = outage.kind === 'silent';
  const [last, setLast] = useState<{ verdict?: Verdict; at: number }>({ at: 0 });
  // The call waits for the peers, so it must outlast the changes between silent and alone.
  useAsked(async (stop) => {
    if (asksForLogin.value) return;
    const limit = AbortSignal.any([stop, AbortSignal.timeout(verdictLifetime)]);
    const activity = await own<Activity>('activity', { seconds: 1, others: true }, limit);
    setLast({ verdict: activity?.verdict, at: Date.now() });
  }, [], 1000);
  const current = !silent && !asksForLogin.value && now - last.at < verdictLifetime;
  const verdict = current && explaining.includes(last.verdict?.state ?? '') && last.verdict;
  const me = members.value.find((m) => m.ID === status.value?.header.member_id);
  const who = me?.name ? `member ${me.name}` : 'this member';
  // Screen readers must not announce the time every second.
  const time = <span aria-live="off">{duration(Math.max(1, (now - outage.since) / 1000))}</span>;
  const stale = 'The data shown may be stale.';
  return (
    <div class={'banner' + (verdict ? ' bad' : '')} role="alert"
      data-test={verdict ? 'verdict' : undefined} data-state={verdict ? verdict.state : undefined}>
      <p>
        {verdict ? <><strong>{verdict.summary.text}.</strong> {stale}
          {' '}<Linked text={verdict.summary.advice} /></>
          : silent ? <><strong>No response from {who} for {time}.</strong>
            {status.value && ' Showing the last known state.'} Reconnecting automatically.</>
            : <><strong>No response from {who} for {time} to a call that needs its peers.</strong>
              {' '}{asksForLogin.value ? 'Logging in requires quorum.' : stale}</>}
        <Elsewhere />
      </p>
    </div>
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
