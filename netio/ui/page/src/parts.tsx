// Components that several views share.
import { type ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { signal } from '@preact/signals';
import { type Bytes, count, readable } from './bytes';
import { Failure } from './api';
import { outage } from './health';
import { link, useParam } from './state';

export interface Asked<T> { data: T | null; error: Error | null; again: () => void }

/**
 * Fetches when deps change, and every `every` milliseconds while the tab is visible. The old data
 * stays until the response arrives, unless the first of deps, the subject, has changed. A failed
 * fetch is retried when an outage ends.
 */
export function useAsked<T>(
  ask: (stop: AbortSignal) => Promise<T>, deps: unknown[], every: number | (() => number) = 0,
): Asked<T> {
  const [state, set] = useState<{ data: T | null; error: Error | null }>({ data: null, error: null });
  const [turn, next] = useState(0);
  const shown = useRef(deps[0]);
  useEffect(() => {
    const stop = new AbortController();
    let timer = 0;
    if (shown.current !== deps[0]) set({ data: null, error: null });
    shown.current = deps[0];
    const run = async () => {
      try {
        if (!document.hidden || every === 0) {
          const data = await ask(stop.signal);
          if (!stop.signal.aborted) set({ data, error: null });
        }
      } catch (e) {
        if (!stop.signal.aborted) set((was) => ({ data: was.data, error: e as Error }));
      }
      if (!every || stop.signal.aborted) return;
      timer = window.setTimeout(run, typeof every === 'number' ? every : every());
    };
    run();
    return () => { stop.abort(); clearTimeout(timer); };
  }, [...deps, turn]);
  const again = () => next((n) => n + 1);
  useEffect(() => { if (state.error) again(); }, [outage.value?.kind]);
  return { ...state, again };
}

/** An error's message, with advice. */
export function explain(e: Error): string {
  if (!(e instanceof Failure)) return e.message;
  if (e.denied) return 'Permission denied. Your roles do not allow this request.';
  if (/database space exceeded/.test(e.message)) return 'Write rejected: database space exceeded. Delete keys and compact, or raise the storage quota.';
  if (e.atLearner) return 'This member is a learner, which serves only its status and local reads. Use a voting member.';
  if (e.compacted) return 'This revision has been compacted.';
  if (/CommonName of client/.test(e.message)) return 'The JSON gateway does not support client certificate authentication. Use `detcdctl ui` instead.';
  if (e.unreached) return 'The member is unreachable.';
  if (/no leader/.test(e.message)) return 'The cluster has no leader.';
  if (/request timed out/.test(e.message)) return 'The request timed out waiting for quorum.';
  return e.message[0].toUpperCase() + e.message.slice(1) + (/[.!?]$/.test(e.message) ? '' : '.');
}

export function Trouble({ error }: { error: Error | null }) {
  const headTells = error instanceof Failure &&
    ((error.unreached && outage.value) || /user name is empty/.test(error.message));
  if (!error || headTells) return null;
  return <p class="note bad" role="alert">{explain(error)}</p>;
}

/**
 * The one way to say that something is incomplete: "Showing 15 of 200 prefixes.", then children,
 * then a button if there is a way to continue. It renders nothing once shown has reached of.
 * Without these numbers, children say what is missing.
 */
export function Omitted({ shown = 0, of, what, more, label = 'Show more', busy, children }: {
  shown?: number; of?: number;
  /** The plural noun for the counted things. */
  what?: string;
  more?: () => void; label?: string; busy?: boolean; children?: ComponentChildren;
}) {
  if (of !== undefined && shown >= of) return null;
  return (
    <p class="dim omitted">
      {of !== undefined && `Showing ${count(shown)} of ${count(of)} ${what}. `}{children}
      {more && <> <button type="button" class="quiet" aria-disabled={busy}
        onClick={() => { if (!busy) more(); }}>{label}</button></>}
    </p>
  );
}

/** The equivalent command line. */
export function Command({ line }: { line: string }) {
  // An argument ends at a zero byte, so the command would act on another key.
  if (/\$'[^']*\\x00/.test(line)) return null;
  return (
    <div class="command">
      <span class="dim" aria-hidden="true">$</span><code aria-label="Equivalent command">{line}</code><Copy text={line} what="command" />
    </div>
  );
}

export function Copy({ text, what }: { text: string; what: string }) {
  const [done, set] = useState(false);
  if (!navigator.clipboard) return null; // unavailable without TLS
  const copy = async () => {
    await navigator.clipboard.writeText(text);
    set(true);
    setTimeout(() => set(false), 1500);
  };
  return <button type="button" class="quiet" onClick={copy} aria-label={'Copy ' + what}>{done ? 'Copied' : 'Copy'}</button>;
}

export function KeyLink({ name, short }: { name: Bytes; short?: Bytes }) {
  return <a class="key" href={link('keys', { key: name })} title={readable(name)}>{readable(short ?? name) || '""'}</a>;
}

export interface Column<T> {
  head: string;
  cell: (row: T) => ComponentChildren;
  /** The sort key. Without it the column is not sortable. */
  by?: (row: T) => string | number;
  number?: boolean;
}

/** Orders m2 before m10. */
const collator = new Intl.Collator('en', { numeric: true });

function compare(a: string | number, b: string | number): number {
  return typeof a === 'number' && typeof b === 'number' ? a - b : collator.compare(`${a}`, `${b}`);
}

const slug = (text: string) => text.toLowerCase().replace(/\W+/g, '-');

/** A table that sorts by its headers. A third click on one restores the rows' own order. */
export function Table<T>({ label, rows, columns, id, empty }: {
  label: string; rows: T[]; columns: Column<T>[]; id: (row: T) => string; empty?: string;
}) {
  const [param, setParam] = useParam('sort-' + slug(label));
  const column = columns.findIndex((c) => slug(c.head) === param.replace(/^-/, ''));
  const sorting = param && column >= 0 ? { column, descending: param.startsWith('-') } : null;
  const setSorting = (to: typeof sorting) =>
    setParam(to ? (to.descending ? '-' : '') + slug(columns[to.column].head) : '');
  const toggle = (column: number) => {
    const first = columns[column].number ?? false; // the largest numbers come first
    if (sorting?.column !== column) setSorting({ column, descending: first });
    else setSorting(sorting.descending === first ? { column, descending: !first } : null);
  };
  const by = sorting && columns[sorting.column]?.by;
  const sign = sorting?.descending ? -1 : 1;
  const shown = by ? rows.toSorted((a, b) => sign * compare(by(a), by(b))) : rows;
  const [order, arrow] = sign < 0 ? ['descending', ' ↓'] as const : ['ascending', ' ↑'] as const;
  if (rows.length === 0) return <p class="dim">{empty ?? 'None.'}</p>;
  return (
    <div class="scroll" tabIndex={0} role="region" aria-label={label}>
      <table>
        <thead>
          <tr>
            {columns.map((c, i) => (
              <th key={i} class={c.number ? 'number' : ''} scope="col"
                aria-sort={sorting?.column === i ? order : undefined}>
                {c.by
                  ? <button type="button" onClick={() => toggle(i)}>
                    {c.head}<span aria-hidden="true">{sorting?.column === i ? arrow : ''}</span>
                  </button>
                  : c.head}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {shown.map((row) => (
            <tr key={id(row)}>
              {columns.map((c, i) =>
                <td key={i} class={c.number ? 'number' : ''} data-head={c.head}>{c.cell(row)}</td>)}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

export function Card({ title, children, extra, wide, kind = '' }: {
  title: string; children: ComponentChildren; extra?: ComponentChildren; wide?: boolean;
  /** A further class for the style sheet. */
  kind?: string;
}) {
  return (
    <section class={'card ' + kind + (wide ? ' wide' : '')} aria-label={title}>
      <header><h2>{title}</h2>{extra}</header>
      {children}
    </section>
  );
}

export function Bar({ part, label }: { part: number; label: string }) {
  const percent = Math.min(100, Math.max(0, part * 100));
  return (
    <div class={'bar' + (percent > 90 ? ' bad' : percent > 75 ? ' warn' : '')} role="meter" aria-label={label} aria-valuenow={Math.round(percent)} aria-valuemin={0} aria-valuemax={100}>
      <div style={{ width: Math.max(percent, 0.5) + '%' }} />
    </div>
  );
}

/** A notice that shows for some seconds, and that screen readers announce. */
export const said = signal('');
let silence = 0;
export function say(text: string) {
  said.value = text;
  clearTimeout(silence);
  silence = window.setTimeout(() => { said.value = ''; }, 6000);
}

