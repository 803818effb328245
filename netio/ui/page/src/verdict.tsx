// The cluster's verdict and problems. The serving member judges; the page only displays.
import { type Problem, type Verdict } from './activity';
import { confirmed, members, outage } from './health';
import { Linked } from './manual';

const unchecked: Verdict = {
  state: 'unchecked',
  summary: { text: 'Unchecked: the cluster has a leader, but the health of its members is unknown' },
};

const styles: Record<string, string> = { healthy: 'good', unchecked: '' };

/**
 * One box has the verdict and the problems. Without a verdict it shows the fallback problems, and
 * never calls the cluster healthy. During an outage the banner has the verdict.
 */
export function Health({ verdict, fallback }: { verdict?: Verdict; fallback: Problem[] }) {
  if (outage.value?.kind === 'silent') return null;
  const list = (verdict ? verdict.problems ?? [] : outage.value ? [] : fallback)
    .filter((p) => !outage.value || !p.text.includes('unhealthy (no_quorum)'));
  const { state, summary } = verdict ?? unchecked;
  const summed = !outage.value && (verdict || list.length === 0) &&
    (summary.urgent || confirmed.value);
  if (!summed && list.length === 0) return null;
  const urgent = summed && summary.urgent || list.some((p) => p.urgent);
  const style = urgent ? 'bad' : list.length > 0 ? 'warn' : styles[state] ?? 'warn';
  const single = state === 'healthy' && members.value.length === 1;
  return (
    <div class={'note verdict ' + style} role="status"
      data-test={summed ? 'verdict' : undefined} data-state={state}>
      {summed && <p>
        <strong>{summary.text}.</strong> <Linked text={summary.advice} />
        {single && 'A single member has no fault tolerance.'}
      </p>}
      {list.length > 0 && <ul aria-label="Problems">
        {list.map((p) => <li key={p.text}><b>{p.text}</b> <Linked text={p.advice} /></li>)}
      </ul>}
    </div>
  );
}
