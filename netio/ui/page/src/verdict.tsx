// The cluster's verdict and problems. The serving member judges; the page only displays.
import { type Problem, type Verdict } from './activity';
import { confirmed, members, outage } from './health';

const unchecked: Verdict = {
  state: 'unchecked',
  summary: { text: 'Unchecked: the cluster has a leader, but the health of its members is unknown' },
};

/** Without a verdict it shows the fallback problems, and never calls the cluster healthy. */
export function Health({ verdict, fallback }: { verdict?: Verdict; fallback: Problem[] }) {
  if (outage.value?.kind === 'silent') return null; // the banner reports it
  const list = verdict ? verdict.problems ?? [] : fallback;
  return (
    <>
      {(verdict || list.length === 0) && <Summary verdict={verdict ?? unchecked} />}
      {list.length > 0 && <ul class="problems" role="status" aria-label="Problems">
        {list.map((p) => <li key={p.text} class={'note ' + (p.urgent ? 'bad' : 'warn')}>
          <strong>{p.text}</strong> {p.advice}
        </li>)}
      </ul>}
    </>
  );
}

const styles: Record<string, string> = { healthy: 'good', unchecked: '' };

function Summary({ verdict: { state, summary } }: { verdict: Verdict }) {
  // The page's own probe detects quorum loss before the member does.
  if (!summary.urgent && !confirmed.value) return null;
  const style = summary.urgent ? 'bad' : styles[state] ?? 'warn';
  const single = state === 'healthy' && members.value.length === 1;
  return (
    <p class={'note ' + style} role="status" data-test="verdict" data-state={state}>
      <strong>{summary.text}.</strong> {summary.advice}
      {single && 'A single member has no fault tolerance.'}
    </p>
  );
}
