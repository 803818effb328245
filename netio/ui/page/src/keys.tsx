// The keys view: a tree and a search beside the selected key.
import { useEffect, useRef, useState } from 'preact/hooks';
import { type Bytes, decode, encode, operands, readable } from './bytes';
import { outage } from './health';
import { Key } from './key';
import { Command, explain, Omitted } from './parts';
import { limited } from './rights';
import { Matches } from './search';
import { go, here, link, place, writable } from './state';
import { folders, type Line, lines, load, refresh, reveal, toggle } from './tree';

export function Keys() {
  const { key, in: folder, find = '' } = place.value.at;
  useEffect(() => { reveal(key ?? folder ?? ''); }, [key, folder]);
  // The folders outlive this view, and an outage may have hidden changes.
  const loadedBefore = useRef(folders.value.size > 0);
  useEffect(() => {
    if (loadedBefore.current && outage.value?.kind !== 'silent') refresh();
    loadedBefore.current = true;
  }, [outage.value?.kind]);
  const pattern = decode(find) ?? readable(find);
  const [search, setSearch] = useState(pattern);
  useEffect(() => { setSearch(pattern); }, [pattern]);
  const [searches, setSearches] = useState(0);
  const submit = (e: Event) => {
    e.preventDefault();
    if (search === pattern) setSearches(searches + 1);
    else go(here({ find: encode(search) }));
  };
  const type = (text: string) => {
    setSearch(text);
    if (!text && find) go(here({ find: '', deleted: '' }));
  };
  const listing = `detcdctl get --prefix --keys-only --limit 100 ${operands(folder ?? '')}`;
  return (
    <>
      <h1>Keys</h1>
      <div class={'split' + (key !== undefined ? ' chosen' : '')}>
        <div class="card side">
          <form role="search" class="row" onSubmit={submit}>
            <input type="search" value={search} aria-label="Search for keys" autocomplete="off"
              placeholder="Substring or glob pattern" spellcheck={false}
              onInput={(e) => type(e.currentTarget.value)} />
            <button type="submit">Search</button>
          </form>
          {writable.value && <NewKey />}
          {find ? <Matches key={searches + ' ' + find} pattern={pattern} />
            : <Tree chosen={key ?? folder} kind={key === undefined ? 'folder' : 'key'} />}
          {limited.value && <Omitted>Only the keys that you may read are listed.</Omitted>}
        </div>
        <div class="main-pane">
          {key !== undefined ? <Key key={key} name={key} /> : <div class="card empty">
            <p>
              Select a key{folder && <> under <code>{readable(folder)}</code></>}, or search for one.
            </p>
            <Command line={listing} />
          </div>}
        </div>
      </div>
    </>
  );
}

function NewKey() {
  const [name, set] = useState('');
  return (
    <form class="row new-key" onSubmit={(e) => { e.preventDefault(); if (name) go(link('keys', { key: encode(name) })); }}>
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
