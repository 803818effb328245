// A live list of changes under a prefix.
import { useEffect, useRef, useState } from 'preact/hooks';
import { type Change, Failure, own, watch } from './api';
import { type Bytes, count, encode, quoted, readable, size, toBase64 } from './bytes';
import { Difference } from './difference';
import { outage, withMajority } from './health';
import { type Author, By } from './key';
import { Card, Command, explain, KeyLink } from './parts';
import { mayRead } from './rights';
import { go, link, place } from './state';
import { comparable, isSecret, meaning } from './value';

interface Seen extends Change { at: Date; id: string }
const most = 500;

export function Changes() {
  const prefix = place.value.at.in ?? '';
  const [text, setText] = useState(readable(prefix));
  const [list, setList] = useState<Seen[]>([]);
  const [held, setHeld] = useState<Seen[]>([]);
  const [state, setState] = useState('Connecting…');
  /** The ranges that the user may watch, once watching all keys was denied. */
  const [allowed, setAllowed] = useState<Bytes[]>([]);
  // The list is frozen while it has the pointer or the focus: new changes wait behind a button.
  const still = useRef(false);
  const release = () => { still.current = false; setHeld((h) => { setList((l) => [...h, ...l].slice(0, most)); return []; }); };

  useEffect(() => {
    const stop = new AbortController();
    setList([]);
    setHeld([]);
    setText(readable(prefix));
    (async () => {
      let from = 0;
      while (!stop.signal.aborted) {
        try {
          await withMajority((ended) => watch(prefix, from, (changes, revision) => {
            setState('');
            if (revision) from = revision + 1;
            const seen = changes.map((c, i): Seen => ({ ...c, at: new Date(), id: c.kv.mod + ':' + i + c.kv.key })).reverse();
            if (seen.length === 0) return;
            if (still.current) setHeld((h) => [...seen, ...h].slice(0, most));
            else setList((l) => [...seen, ...l].slice(0, most));
          }, ended), stop.signal);
        } catch (e) {
          if (stop.signal.aborted) return;
          if (prefix === '' && e instanceof Failure && e.denied) {
            const folders = (await mayRead('').catch(() => [])).filter((r) => r.folder);
            if (stop.signal.aborted) return;
            setAllowed(folders.map((r) => r.name));
            if (folders.length) return location.replace(link('changes', { in: folders[0].name }));
          }
          setState(explain(e as Error));
          if (/compacted/.test((e as Error).message)) from = 0;
        }
        await new Promise((r) => setTimeout(r, 1000));
      }
    })();
    return () => stop.abort();
  }, [prefix]);

  return (
    <>
      <h1>Changes</h1>
      <Card title="Watch events" wide extra={held.length > 0 ? <button type="button" class="primary" onClick={release}>Show {count(held.length)} more</button> : <span class="dim" role="status">{outage.value ? 'paused during the outage' : state || 'live'}</span>}>
        <form class="row" onSubmit={(e) => { e.preventDefault(); go(link('changes', { in: encode(text) })); }}>
          <input value={text} aria-label="Prefix" placeholder="Prefix (empty for all keys)" spellcheck={false} onInput={(e) => setText(e.currentTarget.value)} />
          <button type="submit">Watch</button>
        </form>
        {allowed.length > 0 && <p class="dim row wrap">
          Readable prefixes: {allowed.map((p) => (
            <a key={p} class="key" href={link('changes', { in: p })}>{readable(p)}</a>))}
        </p>}
        <ol class="changes" aria-label="Changes, newest first" onPointerEnter={() => { still.current = true; }} onPointerLeave={release}
          onFocusIn={() => { still.current = true; }} onFocusOut={(e) => { if (!e.currentTarget.contains(e.relatedTarget as Node | null)) release(); }}>
          {list.map((c) => <Entry key={c.id} change={c} />)}
        </ol>
        {list.length === 0 && <p class="dim">No events yet.</p>}
        <Command line={watchCommand(prefix)} />
      </Card>
    </>
  );
}

/** How long an entry must be in view before its author is fetched, in milliseconds. */
const authorDelay = 400;
/** Authors are fetched one at a time, as a browser has few connections. */
let authorQueue: Promise<unknown> = Promise.resolve();

/** A change's author, which a watch event lacks. A busy list scrolls by without any call. */
function useAuthor({ kv }: Change, row: { current: Element | null }): Author | null {
  const [author, setAuthor] = useState<Author | null>(null);
  useEffect(() => {
    let timer = 0;
    let inView = false;
    const fetchAuthor = async () => {
      if (!inView) return;
      const body = { key: toBase64(kv.key), before: String(kv.mod + 1), limit: 1, without_values: true };
      type Versions = { versions?: { mod_revision?: string; author?: Author }[] };
      const found = (await withMajority((stop) => own<Versions>('history', body, stop)))?.versions?.[0];
      if (Number(found?.mod_revision) !== kv.mod) return;
      observer.disconnect();
      setAuthor({ ...found?.author, unix_ms: undefined }); // the row has its own time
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
  }, []);
  return author;
}

function Entry({ change: c }: { change: Seen }) {
  const row = useRef<HTMLLIElement>(null);
  const author = useAuthor(c, row);
  const [open, setOpen] = useState(false);
  const [sides, setSides] = useState<[string, string] | null>(null);
  const [secret, setSecret] = useState(isSecret(c.kv.key));
  useEffect(() => {
    if (!open) return;
    const [before, after] = [c.before?.value ?? '', c.kind === 'put' ? c.kv.value : ''];
    (async () => {
      if (isSecret(c.kv.key, await meaning(before || after))) setSecret(true);
      else setSides(await comparable(before, after));
    })();
  }, [open]);
  return (
    <li ref={row}>
      <div class="row">
        <time class="dim">{c.at.toLocaleTimeString()}</time>
        <span class={'badge ' + (c.kind === 'delete' ? 'bad' : c.before ? '' : 'accent')}>{c.kind === 'delete' ? 'deleted' : c.before ? 'updated' : 'created'}</span>
        <KeyLink name={c.kv.key} />
        <span class="dim">{c.kind === 'put' && size(c.kv.value.length)}</span>
        <span class="dim">revision {c.kv.mod}</span>
        {author && <span><By author={author} /></span>}
        {secret ? <span class="dim end">secret</span> : <button type="button" class="quiet end" aria-expanded={open} onClick={() => setOpen(!open)}>{open ? 'Hide diff' : 'Show diff'}</button>}
      </div>
      {open && sides && <Difference before={sides[0]} after={sides[1]} />}
    </li>
  );
}

/** In `watch`, `--` starts a program to run. So a prefix that looks like a flag is a variable. */
function watchCommand(prefix: Bytes): string {
  return prefix.startsWith('-') ? `ETCDCTL_WATCH_KEY=${quoted(prefix)} detcdctl watch --prefix`
    : `detcdctl watch --prefix ${quoted(prefix)}`;
}
