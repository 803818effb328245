// The diff of two values of a key. Every view uses it, so it also keeps secrets hidden.
import { type Bytes, plural } from './bytes';
import { type DiffRow, diffRows } from './diffrows';
import { useShown } from './paging';
import { Omitted, Trouble, useAsked } from './parts';
import { Hidden, isSecret, revealed } from './secret';
import { comparable, meaning } from './value';

const rowsPerPage = 500;

export function Difference({ name, before, after, verbatim = false, typed = false }: {
  name: Bytes;
  /** null: it is unknown, so after is shown by itself. */
  before: Bytes | null;
  after: Bytes;
  /** Compares text as it is stored, not in its most readable format. */
  verbatim?: boolean;
  /** The user has typed after, so it needs no hiding. */
  typed?: boolean;
}) {
  const [shown, more] = useShown(rowsPerPage);
  const { data, error } = useAsked(async () => {
    const [from, to] = await Promise.all([meaning(before ?? ''), meaning(after)]);
    const secret = (typed ? [from] : [from, to]).some((m) => m.bytes !== '' && isSecret(name, m));
    const { texts, withoutManagers } = comparable(from, to, verbatim);
    const rows = diffRows(...texts).map((row): DiffRow => (
      before === null ? { sign: ' ', text: row.text } : row));
    return { secret, rows, withoutManagers };
  }, [JSON.stringify([before, after])]);
  if (before === after || (before === null && after === '')) {
    return <p class="dim">{after === '' ? 'The value is empty.' : 'The value is unchanged.'}</p>;
  }
  if (!data) return <Trouble error={error} />;
  if (data.secret && revealed.value !== name) return <Hidden name={name} />;
  return (
    <>
      <pre class="difference" tabIndex={0} aria-label={before === null ? 'Value' : 'Diff'}>
        {data.rows.slice(0, shown).map((row, i) => <Row key={i} row={row} />)}
      </pre>
      <Omitted shown={shown} of={data.rows.length} what="lines" more={more} />
      {data.withoutManagers && <Omitted>Changes to metadata.managedFields are not shown.</Omitted>}
    </>
  );
}

const rowClasses = { '+': 'added', '-': 'removed', '…': 'same', ' ': '' };

function Row({ row }: { row: DiffRow }) {
  const { sign, text, changed } = row;
  const content = changed
    ? <><Unchanged text={text.slice(0, changed[0])} />
      <mark><Text text={text.slice(...changed)} /></mark>
      <Unchanged text={text.slice(changed[1])} /></>
    : row.context ? <Unchanged text={text} /> : <Text text={text} />;
  return (
    <div class={rowClasses[sign]}>
      <span class="sign">{sign}</span>
      {sign === '+' ? <ins>{content}</ins> : sign === '-' ? <del>{content}</del> : content}
    </div>
  );
}

/** The characters that are kept at each end of a long, unchanged text. */
const keptAtEnds = 120;

function Unchanged({ text }: { text: string }) {
  const skipped = text.length - 2 * keptAtEnds;
  if (skipped < keptAtEnds) return <Text text={text} />;
  return (
    <>
      <Text text={text.slice(0, keptAtEnds)} />
      <span class="return">… {plural(skipped, 'unchanged character')} …</span>
      <Text text={text.slice(-keptAtEnds)} />
    </>
  );
}

/** Text with visible carriage returns, which may be the only difference. */
function Text({ text }: { text: string }) {
  const parts = text.split('\r');
  return <>{parts.map((part, i) => <>{i > 0 && <span class="return">\r</span>}{part}</>)}</>;
}
