// Computes the rows of a diff, for texts of any size.
import { diffArrays } from 'diff';
import { plural } from './bytes';

export interface DiffRow {
  /** A row with the sign … is a remark, such as the number of skipped lines. */
  sign: '+' | '-' | ' ' | '…';
  text: string;
  /** Set for an unchanged line around a change. */
  context?: boolean;
  /** In a line that replaces another or is replaced: the part in which the two differ. */
  changed?: [start: number, end: number];
}

const contextLines = 3;
/** After this time, a diff lists all lines between the first and the last change. */
const searchMs = 500;

/** The lengths of the common start and the common end of a and b. They do not overlap. */
function commonEnds<T>(a: ArrayLike<T>, b: ArrayLike<T>): [number, number] {
  const most = Math.min(a.length, b.length);
  let start = 0;
  while (start < most && a[start] === b[start]) start++;
  let end = 0;
  while (start + end < most && a[a.length - 1 - end] === b[b.length - 1 - end]) end++;
  return [start, end];
}

const linesOf = (text: string) => (text === '' ? [] : text.replace(/\n$/, '').split('\n'));

interface Run { value: string[]; added?: boolean; removed?: boolean }

/** Splits a diff into runs of unchanged, removed and added lines. */
function runsOf(a: string[], b: string[]): Run[] {
  const [start, end] = commonEnds(a, b);
  const [from, to] = [a.slice(start, a.length - end), b.slice(start, b.length - end)];
  const minimal = from.length > 0 && to.length > 0 && diffArrays(from, to, { timeout: searchMs });
  const middle = minimal || [{ value: from, removed: true }, { value: to, added: true }];
  return [{ value: a.slice(0, start) }, ...middle, { value: a.slice(a.length - end) }]
    .filter((run) => run.value.length > 0);
}

export function diffRows(before: string, after: string): DiffRow[] {
  const runs = runsOf(linesOf(before), linesOf(after));
  const rows = runs.flatMap((run, i): DiffRow[] => {
    if (run.added) return changedRows('+', run.value, runs[i - 1]?.removed && runs[i - 1].value);
    if (run.removed) return changedRows('-', run.value, runs[i + 1]?.added && runs[i + 1].value);
    const last = i === runs.length - 1;
    return contextRows(run.value, i === 0 ? 0 : contextLines, last ? 0 : contextLines);
  });
  if (before !== '' && after !== '' && before.endsWith('\n') !== after.endsWith('\n')) {
    const change = after.endsWith('\n') ? 'added' : 'removed';
    rows.push({ sign: '…', text: `Trailing newline ${change}.` });
  }
  return rows;
}

/** others are the lines that replace these, or that these replace. */
function changedRows(sign: '+' | '-', lines: string[], others?: string[] | false): DiffRow[] {
  if (!others || others.length !== lines.length) return lines.map((text) => ({ sign, text }));
  return lines.map((text, i) => {
    let [start, end] = commonEnds(text, others[i]);
    // The mark must not split a surrogate pair.
    if (/[\ud800-\udbff]/.test(text.charAt(start - 1))) start--;
    if (end > 0 && /[\udc00-\udfff]/.test(text.charAt(text.length - end))) end--;
    return { sign, text, changed: [start, text.length - end] };
  });
}

/** The first head and the last tail of unchanged lines. */
function contextRows(lines: string[], head: number, tail: number): DiffRow[] {
  const row = (text: string): DiffRow => ({ sign: ' ', text, context: true });
  const skipped = lines.length - head - tail;
  if (skipped <= 1) return lines.map(row);
  return [
    ...lines.slice(0, head).map(row),
    { sign: '…', text: plural(skipped, 'unchanged line') },
    ...lines.slice(head + skipped).map(row),
  ];
}
