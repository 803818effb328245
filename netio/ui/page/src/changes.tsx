// A live list of the changes under a prefix.
import { useEffect, useRef, useState } from 'preact/hooks';
import { below, type Span } from './api';
import { type Bytes, count, encode, quoted, readable, size } from './bytes';
import { clock } from './clock';
import { emptyFeed, type Entry, type Feed, follow, recentRevisions } from './feed';
import { outage } from './health';
import { type Author, By, ChangeAt, historyOf } from './history';
import { useShown } from './paging';
import { Card, Command, KeyLink, Omitted, Trouble } from './parts';
import { describe, readableSpans } from './rights';
import { go, here, link, place, useParam } from './state';

export function Changes() {
  const { in: prefix = '', range = '', since = '' } = place.value.at;
  const [text, setText] = useState(readable(prefix));
  useEffect(() => setText(readable(prefix)), [prefix]);
  const { feed, span, allowed } = useFeed(prefix, range, Math.max(0, parseInt(since) || 0));
  // The list is frozen while it has the pointer or the focus: new changes wait behind a button.
  const [frozen, freeze] = useState<Feed | null>(null);
  useEffect(() => freeze(null), [prefix, range, since]);
  const waiting = frozen ? feed.total - frozen.total : 0;
  const submit = (e: Event) => {
    e.preventDefault();
    if (text !== readable(prefix)) go(link('changes', { in: encode(text) }));
  };
  const state = outage.value ? 'paused during the outage'
    : feed.live ? 'live' : feed.error ? 'not watching' : 'Connecting…';
  return (
    <>
      <h1>Changes</h1>
      <Card title="Watch events" wide extra={waiting > 0
        ? <button type="button" class="primary" onClick={() => freeze(null)}>
          Show {count(waiting)} more</button>
        : <span class="dim" role="status">{state}</span>}>
        <form class="row" onSubmit={submit}>
          <input value={text} aria-label="Prefix" placeholder="Prefix (empty for all keys)"
            spellcheck={false} onInput={(e) => setText(e.currentTarget.value)} />
          <button type="submit">Watch</button>
        </form>
        {allowed.length > 0 && <Omitted>
          Your roles allow watching only:{allowed.map((s) => (
            <a key={s.key} class="key choose" href={here({ range: s.key, since: '' })}
              aria-current={s === span}>{describe(s)}</a>))}
        </Omitted>}
        <Trouble error={feed.error} />
        <List key={`${prefix}\0${range}`} feed={frozen ?? feed}
          hold={(on) => freeze(on ? frozen ?? feed : null)} />
        <Command line={watchCommand(span, feed.compacted || feed.since)} />
      </Card>
    </>
  );
}

/**
 * Follows a prefix. If that is denied, allowed are the parts of it that the user may read, and the
 * one that begins at chosen is followed, or else the first.
 */
function useFeed(prefix: Bytes, chosen: Bytes, since: number) {
  const span = { key: prefix, end: below(prefix) };
  const whole = { feed: emptyFeed, span, allowed: [] as Span[] };
  const [state, set] = useState(whole);
  useEffect(() => {
    const stop = new AbortController();
    const start = (from: typeof whole) => {
      if (!stop.signal.aborted) set(from);
      return follow(from.span, since, (feed) => set({ ...from, feed }), stop.signal);
    };
    start(whole).catch(async (denial) => {
      const allowed = await readableSpans(prefix, stop.signal);
      if (!allowed?.length) throw denial;
      await start({ ...whole, allowed, span: allowed.find((s) => s.key === chosen) ?? allowed[0] });
    }).catch((error) => {
      if (stop.signal.aborted) return;
      set((was) => ({ ...was, feed: { ...was.feed, live: false, error } }));
    });
    return () => stop.abort();
  }, [prefix, chosen, since]);
  return state;
}

const rowsPerPage = 200;

function List({ feed, hold }: { feed: Feed; hold: (on: boolean) => void }) {
  const [limit, more] = useShown(rowsPerPage);
  const [, setSince] = useParam('since');
  const [step, setStep] = useState(recentRevisions);
  const items = feed.items.slice(0, limit);
  const shown = items.filter((item) => item.kind !== 'gap').length;
  const loadOlder = () => {
    setSince(String(Math.max(1, feed.since - step)));
    setStep(4 * step); // a quiet prefix may be many revisions from its last change
    if (shown > limit - rowsPerPage / 2) more();
  };
  const leave = (e: FocusEvent) => {
    if (!(e.currentTarget as Node).contains(e.relatedTarget as Node | null)) hold(false);
  };
  return (
    <>
      <ol class="changes" aria-label="Changes, newest first" onFocusIn={() => hold(true)}
        onFocusOut={leave} onPointerEnter={() => hold(true)} onPointerLeave={() => hold(false)}>
        {items.map((item) => (item.kind === 'gap'
          ? <li key={'gap' + item.id} class="gap"><Omitted>
            <strong>Changes may be missing here.</strong> Revisions {item.from} to {item.to} were
            compacted before this page received them.
          </Omitted></li>
          : <Row key={`${item.mod} ${item.key}`} change={item} />))}
      </ol>
      {feed.live && feed.total === 0 && <p class="dim">No changes since revision {feed.since}.</p>}
      {shown < feed.total
        ? <Omitted shown={shown} of={feed.total} what={`changes since revision ${feed.since}`}
          more={limit < feed.items.length ? more : undefined}>
          {limit >= feed.items.length && 'For the others, use a longer prefix or the command.'}
        </Omitted>
        : feed.compacted ? <Omitted>Changes up to revision {feed.since} were compacted.</Omitted>
          : feed.since > 1 && <Omitted more={loadOlder} label="Load older changes">
            Changes before revision {feed.since} are not loaded.</Omitted>}
    </>
  );
}

/** How long an entry must be in view before its author is fetched, in milliseconds. */
const authorDelay = 400;
/** Authors are fetched one at a time, as a browser has few connections. */
let authorQueue: Promise<unknown> = Promise.resolve();

/** A change's author and time, which a watch event lacks. A busy list scrolls by without a call. */
function useAuthor({ key, mod }: Entry, row: { current: Element | null }): Author | undefined {
  const [author, setAuthor] = useState<Author>();
  useEffect(() => {
    if (author) return;
    let timer = 0;
    let inView = false;
    const fetchAuthor = async () => {
      if (!inView) return;
      const past = await historyOf(key, { before: mod + 1, limit: 1, without_values: true });
      if (past?.versions[0]?.mod !== mod) return;
      observer.disconnect();
      setAuthor(past.versions[0].author);
    };
    const observer = new IntersectionObserver((entries) => {
      inView = entries.at(-1)!.isIntersecting;
      clearTimeout(timer);
      // After an error, such as a compaction, the author stays unknown.
      const enqueue = () => { authorQueue = authorQueue.then(fetchAuthor).catch(() => {}); };
      if (inView) timer = window.setTimeout(enqueue, authorDelay);
    });
    observer.observe(row.current!);
    return () => { inView = false; clearTimeout(timer); observer.disconnect(); };
  }, [!outage.value]);
  return author;
}

const badges = { created: 'accent', updated: '', deleted: 'bad' };

function Row({ change: c }: { change: Entry }) {
  const row = useRef<HTMLLIElement>(null);
  const author = useAuthor(c, row);
  const [open, setOpen] = useState(false);
  const writtenMs = Number(author?.unix_ms ?? 0);
  return (
    <li ref={row} tabIndex={-1}>
      <div class="row">
        <span class={'badge ' + badges[c.kind]}>{c.kind}</span>
        <KeyLink name={c.key} />
        {c.kind !== 'deleted' && <span class="dim">{size(c.bytes)}</span>}
        <span class="dim">revision {c.mod}</span>
        {writtenMs ? <Time ms={writtenMs} />
          : c.receivedMs && <span class="dim">received <Time ms={c.receivedMs} /></span>}
        {author && <span><By author={{ ...author, unix_ms: undefined }} /></span>}
        <button type="button" class="quiet end" aria-expanded={open} onClick={() => setOpen(!open)}>
          {open ? 'Hide diff' : 'Show diff'}</button>
      </div>
      {open && <ChangeAt name={c.key} mod={c.mod} before={c.before} after={c.after} />}
    </li>
  );
}

function Time({ ms }: { ms: number }) {
  const at = new Date(ms);
  return <time class="dim" dateTime={at.toISOString()}>{clock(ms)}</time>;
}

/** In `watch`, `--` starts a program to run. So a key that looks like a flag is a variable. */
function watchCommand({ key, end }: Span, since: number): string {
  const kind = end === below(key) ? ' --prefix' : end === '\0' ? ' --from-key' : '';
  const command = `detcdctl watch${since ? ` --rev ${since}` : ''}${kind}`;
  const words = (kind || end === '' ? [key] : [key, end]).map(quoted);
  if (![key, end].some((word) => word.startsWith('-'))) return [command, ...words].join(' ');
  const names = ['ETCDCTL_WATCH_KEY', 'ETCDCTL_WATCH_RANGE_END'];
  return [...words.map((word, i) => `${names[i]}=${word}`), command].join(' ');
}
