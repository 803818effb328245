// A diff of two texts, with context lines.
import { diffLines } from 'diff';
import { useMemo } from 'preact/hooks';

const around = 3;
const most = 300_000; // characters; more would freeze the browser

interface Row { sign: '+' | '-' | ' ' | '…'; text: string }

function rowsOf(before: string, after: string): Row[] | null {
  if (before.length + after.length > most) return null;
  const parts = diffLines(before, after, { timeout: 1000 });
  if (!parts) return null;
  const rows: Row[] = [];
  parts.forEach((part, i) => {
    const lines = part.value.replace(/\n$/, '').split('\n');
    const sign = part.added ? '+' : part.removed ? '-' : ' ';
    if (sign !== ' ') { rows.push(...lines.map((text) => ({ sign, text }) as Row)); return; }
    const head = i === 0 ? 0 : around;
    const tail = i === parts.length - 1 ? 0 : around;
    if (lines.length <= head + tail + 1) { rows.push(...lines.map((text) => ({ sign, text }) as Row)); return; }
    rows.push(...lines.slice(0, head).map((text) => ({ sign, text }) as Row));
    rows.push({ sign: '…', text: `${lines.length - head - tail} unchanged lines` });
    rows.push(...(tail ? lines.slice(-tail) : []).map((text) => ({ sign, text }) as Row));
  });
  return rows;
}

export function Difference({ before, after }: { before: string; after: string }) {
  const rows = useMemo(() => rowsOf(before, after), [before, after]);
  if (before === after) return <p class="dim">No differences.</p>;
  if (!rows) return <p class="dim">The values differ, but are too large to diff: {before.length} and {after.length} characters.</p>;
  const lastEnd = before !== '' && after !== '' && before.endsWith('\n') !== after.endsWith('\n');
  return (
    <pre class="difference" tabIndex={0} aria-label="Diff">
      {rows.map((r, i) => (
        <div key={i} class={r.sign === '+' ? 'added' : r.sign === '-' ? 'removed' : r.sign === '…' ? 'same' : ''}>
          <span class="sign">{r.sign}</span>
          {r.sign === '+' ? <ins><Text row={r} /></ins>
            : r.sign === '-' ? <del><Text row={r} /></del> : <Text row={r} />}
        </div>
      ))}
      {lastEnd && <div class="same">
        <span class="sign" />Trailing newline {after.endsWith('\n') ? 'added' : 'removed'}.
      </div>}
    </pre>
  );
}

/** A line with visible carriage returns, which may be the only difference. */
function Text({ row }: { row: Row }) {
  const parts = row.text.split('\r');
  return <>{parts.map((part, i) => <>{i > 0 && <span class="return">\r</span>}{part}</>)}</>;
}
