// The keys view: a tree and a search beside the selected key.
import { useEffect, useRef, useState } from 'preact/hooks';
import { below, own, range } from './api';
import { type Bytes, count, encode, fromBase64, operands, readable } from './bytes';
import { outage } from './health';
import { Key } from './key';
import { Command, explain, Trouble, useAsked } from './parts';
import { go, link, place, writable } from './state';
import { folders, type Line, lines, load, refresh, reveal, toggle } from './tree';

export function Keys() {
  const { key, in: folder, find = '' } = place.value.at;
  useEffect(() => { reveal(key ?? folder ?? ''); }, [key, folder]);
  useEffect(() => { if (folders.value.get('')?.error) refresh(); }, [outage.value?.kind]);
  const [search, setSearch] = useState(readable(find));
  useEffect(() => { setSearch(readable(find)); }, [find]);
  const submit = (e: Event) => { e.preventDefault(); go(link('keys', { find: encode(search), key })); };
  return (
    <>
      <h1>Keys</h1>
      <div class={'split' + (key !== undefined ? ' chosen' : '')}>
        <div class="card side">
          <form role="search" class="row" onSubmit={submit}>
            <input type="search" value={search} aria-label="Search for keys" placeholder="Substring or glob pattern" autocomplete="off" spellcheck={false}
              onInput={(e) => { setSearch(e.currentTarget.value); if (!e.currentTarget.value && find) go(link('keys', { key })); }} />
            <button type="submit">Search</button>
          </form>
          {find ? <Found key={find} pattern={find} /> : <Tree chosen={key ?? folder} kind={key === undefined ? 'folder' : 'key'} />}
        </div>
        <div class="main-pane">
          {key !== undefined ? <Key key={key} name={key} />
            : <div class="card empty"><p>Select a key{folder && <> under <code>{readable(folder)}</code></>}, or search for one.</p>{writable.value && <NewKey />}
              <Command line={`detcdctl get --prefix --keys-only --limit 100 ${operands(folder ?? '')}`} /></div>}
        </div>
      </div>
    </>
  );
}

function NewKey() {
  const [name, set] = useState('');
  return (
    <form class="row" onSubmit={(e) => { e.preventDefault(); if (name) go(link('keys', { key: encode(name) })); }}>
      <input value={name} onInput={(e) => set(e.currentTarget.value)} aria-label="New key name" placeholder="New key name" spellcheck={false} />
      <button type="submit">New key…</button>
    </form>
  );
}

/** A WAI-ARIA tree: one row has the focus, and the arrow keys move it. */
function Tree({ chosen, kind }: { chosen?: Bytes; kind: 'key' | 'folder' }) {
  const all = lines(folders.value);
  const [focus, setFocus] = useState('');
  const box = useRef<HTMLDivElement>(null);
  const idOf = (l: Line) => l.kind + ':' + l.name;
  let at = all.findIndex((l) => idOf(l) === focus);
  const on = all.findIndex((l) => l.kind === kind && l.name === chosen);
  if (at < 0) at = Math.max(0, on);
  // A folder is shown with its contents, which load after its own row.
  const filling = kind === 'folder' && (folders.value.get(chosen ?? '')?.loading ?? true);
  useEffect(() => {
    box.current?.children[on]?.scrollIntoView({ block: kind === 'folder' ? 'center' : 'nearest' });
  }, [chosen, on < 0, filling]);
  const move = (to: number) => {
    const i = Math.max(0, Math.min(all.length - 1, to));
    setFocus(idOf(all[i]));
    (box.current?.children[i] as HTMLElement | undefined)?.focus();
  };
  const act = (l: Line) => {
    if (l.kind === 'folder') toggle(l.name);
    else if (l.kind === 'key') go(link('keys', { key: l.name }));
    else if (l.kind === 'more' || l.kind === 'error') load(l.name);
  };
  const press = (e: KeyboardEvent) => {
    const l = all[at];
    if (!l || e.ctrlKey || e.metaKey || e.altKey) return;
    switch (e.key) {
      case 'ArrowDown': move(at + 1); break;
      case 'ArrowUp': move(at - 1); break;
      case 'Home': move(0); break;
      case 'End': move(all.length - 1); break;
      case 'ArrowRight': if (l.kind === 'folder' && !l.open) toggle(l.name); else move(at + 1); break;
      case 'ArrowLeft': if (l.kind === 'folder' && l.open) toggle(l.name); else move(all.findIndex((p) => p.kind === 'folder' && p.name === l.parent)); break;
      case 'Enter': case ' ': act(l); break;
      default: return;
    }
    e.preventDefault();
  };
  return (
    <>
      <div class="tree" role="tree" aria-label="Keys" ref={box} onKeyDown={press}>
        {all.map((l, i) => (
          <div key={idOf(l)} role="treeitem" class={'line ' + l.kind + (i === on ? ' on' : '')}
            aria-level={l.level} aria-expanded={l.kind === 'folder' ? l.open : undefined} aria-selected={i === on}
            tabIndex={i === at ? 0 : -1} style={{ paddingLeft: l.level * 14 - 6 + 'px' }} title={l.kind === 'key' ? readable(l.name) : undefined}
            onClick={() => { setFocus(idOf(l)); act(l); }}>
            <Label line={l} />
          </div>
        ))}
      </div>
      <p class="foot"><button type="button" class="quiet" onClick={refresh}>Refresh</button></p>
    </>
  );
}

function Label({ line }: { line: Line }) {
  switch (line.kind) {
    case 'folder': return <><span class="turn" aria-hidden="true">{line.open ? '▾' : '▸'}</span>{readable(line.label)}</>;
    case 'key': return <>{readable(line.label) || <em>(same as prefix)</em>}</>;
    case 'more': return <>Show more</>;
    case 'loading': return <span class="dim">Loading…</span>;
    case 'error': return <>{explain(folders.value.get(line.name)?.error ?? new Error('Request failed.'))} Retry</>;
    case 'empty': return <span class="dim">no keys</span>;
  }
}

interface FoundKey { key: string; mod_revision?: string; deleted?: boolean }
interface Answer { keys?: FoundKey[]; next?: string; searched?: string }
interface Hit { key: Bytes; deleted: boolean }

/** Searches until it has a full page of hits, or reaches its time limit. */
async function search(pattern: Bytes, deleted: boolean, from: string, stop: AbortSignal) {
  const hits: Hit[] = [];
  let searched = 0;
  let next = from;
  for (const end = Date.now() + 3000; ;) {
    const a = await own<Answer>('find', { pattern: new TextDecoder().decode(Uint8Array.from(pattern, (c) => c.charCodeAt(0))), ignore_case: true, deleted, from: next, limit: 100 }, stop);
    if (!a) { // without this call, search by prefix
      const r = await range(pattern, { end: below(pattern), limit: 100, keysOnly: true }, stop);
      return { hits: r.keys.map((k): Hit => ({ key: k.key, deleted: false })), next: '', searched: 0, only: true };
    }
    hits.push(...(a.keys ?? []).map((k) => ({ key: fromBase64(k.key), deleted: k.deleted ?? false })));
    searched += Number(a.searched ?? 0);
    next = a.next ?? '';
    if (!next || hits.length >= 100 || Date.now() > end) return { hits, next, searched, only: false };
  }
}

function Found({ pattern }: { pattern: Bytes }) {
  const [deleted, setDeleted] = useState(false);
  const [from, setFrom] = useState('');
  const [earlier, setEarlier] = useState<Hit[]>([]);
  const question = [pattern, deleted, from].join('\0');
  const answer = useAsked(async (stop) => ({ question, ...await search(pattern, deleted, from, stop) }), [pattern, deleted, from]);
  const error = answer.error;
  const data = answer.data?.question === question ? answer.data : null;
  const hits = [...earlier, ...(data?.hits ?? [])];
  return (
    <>
      {!data?.only && <label class="check"><input type="checkbox" checked={deleted} onChange={(e) => { setFrom(''); setEarlier([]); setDeleted(e.currentTarget.checked); }} /> Include deleted keys</label>}
      <Trouble error={error} />
      {!data && !error && <p class="dim">Searching…</p>}
      {data && <p class="dim" role="status">{hits.length === 0 ? 'No matches' : `${count(hits.length)} found`}{data.only ? ' (prefix search only)' : ` (${count(data.searched)} keys scanned)`}{data.next ? '. More keys remain' : ''}.</p>}
      {hits.length > 0 && <ul class="tree found">
          {hits.map((h) => (
            <li key={h.key}><a class={'line key' + (place.value.at.key === h.key ? ' on' : '')} href={link('keys', { find: pattern, key: h.key })} title={readable(h.key)}>
              {h.deleted ? <del>{readable(h.key)}</del> : readable(h.key)}
            </a></li>
          ))}
      </ul>}
      {data?.next && <button type="button" onClick={() => { setEarlier(hits); setFrom(data.next); }}>Continue search</button>}
      <Command line={data?.only ? `detcdctl get --prefix --keys-only ${operands(pattern)}` : `detcdctl find -i ${deleted ? '--deleted ' : ''}${operands(pattern)}`} />
    </>
  );
}

