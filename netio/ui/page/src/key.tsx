// The view of one key: its value, author, time and earlier versions, and its editor.
import { useEffect, useState } from 'preact/hooks';
import { Failure, type KeyValue, noLease, own, range } from './api';
import { ago, type Bytes, count, fromBase64, operands, readable, size } from './bytes';
import { Difference } from './difference';
import { Actions, type Draft, Edit } from './edit';
import { outage, withMajority } from './health';
import { inQueue, leaseName } from './lease';
import { managers } from './managers';
import { Command, Copy, say, Trouble, useAsked } from './parts';
import { link, writable } from './state';
import { refresh } from './tree';
import { comparable, type Form, isSecret, type Meaning, meaning, write } from './value';

export interface Author { user?: string; address?: string; unix_ms?: string }
export interface Version {
  mod: number; version: number; deleted: boolean; value: Bytes; lease: string; author: Author | null;
}
interface RawVersion {
  mod_revision?: string; version?: string; deleted?: boolean; value?: string; lease?: string;
  author?: Author;
}
interface Past { versions: Version[]; more: boolean; authors: boolean }

const versionsAtOnce = 20;

/** The versions of a key before a revision, the newest first. */
async function past(key: Bytes, now: KeyValue | null, before: number, stop: AbortSignal): Promise<Past> {
  const question = { key: btoa(key), before: String(before), limit: versionsAtOnce };
  const a = await withMajority(
    (stop) => own<{ versions?: RawVersion[]; more?: boolean }>('history', question, stop), stop);
  if (a) {
    return { authors: true, more: a.more ?? false, versions: (a.versions ?? []).map((v) => ({
      mod: Number(v.mod_revision ?? 0), version: Number(v.version ?? 0), deleted: v.deleted ?? false, value: fromBase64(v.value),
      lease: v.lease ?? noLease, author: v.author ?? null })) };
  }
  // Without this call, or a quorum for it, read the key before each change until the revision is
  // compacted.
  const versions: Version[] = [];
  let at = before ? before - 1 : now?.mod ?? 0;
  while (at > 0 && versions.length < versionsAtOnce) {
    try {
      const kv = (await range(key, { revision: at }, stop)).keys[0];
      if (!kv) break;
      versions.push({ mod: kv.mod, version: kv.version, deleted: false, value: kv.value, lease: kv.lease, author: null });
      at = kv.mod - 1;
      if (kv.version === 1) { at = 0; break; }
    } catch (e) {
      if (!(e instanceof Failure) || !/compacted/.test(e.message)) throw e;
      at = 0;
    }
  }
  return { versions, more: at > 0 && versions.length === versionsAtOnce, authors: false };
}

export function Key({ name }: { name: Bytes }) {
  const [turn, next] = useState(0);
  const { data, error } = useAsked(async (stop) => {
    const { keys, revision } = await range(name, {}, stop);
    const kv = keys[0] ?? null;
    return { kv, revision, means: kv ? await meaning(kv.value) : null };
  }, [name, turn]);
  const history = useAsked((stop) => (data ? past(name, data.kv, 0, stop) : Promise.resolve(null)), [name, data, !outage.value]);
  const latest = useAsked(async (stop) => {
    const { keys, revision } = await range(name, { keysOnly: true }, stop);
    return { mod: keys[0]?.mod ?? 0, revision };
  }, [name], 4000).data;
  const [draft, setDraft] = useState<Draft | null>(null);
  const [shown, show] = useState(false);
  const secret = isSecret(name, data?.means);
  const hidden = secret && !shown;
  const written = (what: string) => { setDraft(null); say(what); next((n) => n + 1); refresh(); };
  const kv = data?.kv ?? null;
  // A lock key is useless without its lease, even if it is written again.
  const lease = kv?.lease ?? history.data?.versions.find((v) => inQueue(name, v.lease))?.lease;
  // The displayed value never refreshes by itself.
  const newer = data !== null && latest !== null && latest.revision > data.revision && latest.mod !== (kv?.mod ?? 0);
  return (
    <article class="card" aria-label={'Key ' + readable(name)}>
      <a class="back" href={link('keys')}>← All keys</a>
      <header class="key-head"><h2 class="key"><Parts name={name} /></h2>
        {newer ? <button type="button" class="primary" onClick={() => next((n) => n + 1)}>Refresh (key {latest.mod ? 'modified' : 'deleted'})</button>
          : <Copy text={readable(name)} what="key" />}
      </header>
      <Trouble error={error} />
      {data && !kv && <p class="note">Key not found. {history.data?.versions.length ? 'Earlier versions are listed under History.' : ''}</p>}
      {kv && <Facts kv={kv} latest={history.data?.versions[0]} />}
      {hidden && kv && <div class="note warn"><strong>This is a secret.</strong> Its value is hidden. <button type="button" onClick={() => show(true)}>Reveal secret</button></div>}
      {kv && data?.means && !hidden && !draft && <Value kv={kv} means={data.means} />}
      {data && (kv || history.data) && writable.value && !hidden && !draft && <Actions name={name} kv={kv} lease={lease ?? noLease} means={data.means} edit={setDraft} done={written} />}
      {data && draft && <Edit key={draft.why} name={name} kv={kv} draft={draft} cancel={() => setDraft(null)} done={written} reload={() => next((n) => n + 1)} />}
      {data?.means?.kubernetes && <Managers object={data.means.object} />}
      <Command line={`detcdctl get ${operands(name)}`} />
      {history.data && <History name={name} kv={kv} first={history.data} hidden={hidden}
        putBack={writable.value && !hidden ? (v) => setDraft({ text: null, value: v.value, lease: v.lease, why: `Restore revision ${v.mod}`, revision: v.mod }) : null} />}
      <Trouble error={history.error} />
    </article>
  );
}

/** The key's name, with a link to each of its folders. */
function Parts({ name }: { name: Bytes }) {
  const parts = name.match(/[^/]*\/|[^/]+$/g) ?? [name];
  let at = '';
  return <>{parts.map((p) => { at += p; return at === name ? <span key={at}>{readable(p)}</span> : <a key={at} href={link('keys', { in: at })}>{readable(p)}</a>; })}</>;
}

function Facts({ kv, latest }: { kv: KeyValue; latest?: Version }) {
  const author = latest?.mod === kv.mod ? latest.author : null;
  return (
    <dl class="facts">
      <div><dt>Version</dt><dd>{count(kv.version)}</dd></div>
      <div><dt>Mod revision</dt><dd data-test="revision">{kv.mod}</dd></div>
      <div><dt>Create revision</dt><dd>{kv.create}</dd></div>
      <div><dt>Value size</dt><dd>{size(kv.value.length)}</dd></div>
      {kv.lease !== noLease && <div><dt>Lease</dt><dd><a href={link('leases')}>{leaseName(kv.lease)}</a></dd></div>}
      {author && <div><dt>Last modified</dt><dd><By author={author} /></dd></div>}
    </dl>
  );
}

export function By({ author }: { author: Author | null }) {
  if (!author) return <span class="dim">unknown author</span>;
  const at = Number(author.unix_ms ?? 0);
  return <>{at > 0 && <time dateTime={new Date(at).toISOString()} title={new Date(at).toLocaleString()}>{ago(at)}</time>} {author.user ? <>by <strong>{author.user}</strong></> : ''}{author.address ? <span class="dim"> from {author.address}</span> : ''}</>;
}

const formNames: Record<Form, string> = { yaml: 'YAML', json: 'JSON', text: 'Text', hex: 'Hex' };

function Value({ kv, means }: { kv: KeyValue; means: Meaning }) {
  const [form, set] = useState<Form | null>(null);
  const now = form && means.forms.includes(form) ? form : means.forms[0];
  const text = write(kv.value, means, now);
  const most = 500_000;
  return (
    <section aria-label="Value">
      <div class="row bar-row">
        <div class="choice" role="group" aria-label="Format">
          {means.forms.map((f) => <button type="button" key={f} aria-pressed={f === now} onClick={() => set(f)}>{formNames[f]}</button>)}
        </div>
        <Copy text={text} what="value" />
      </div>
      <pre class="value" tabIndex={0} data-test="value">{text === '' ? <span class="dim">(empty)</span> : text.slice(0, most)}</pre>
      {text.length > most && <p class="dim">Showing the first {count(most)} of {count(text.length)} characters.</p>}
    </section>
  );
}

function Managers({ object }: { object: unknown }) {
  const list = managers(object);
  if (list.length === 0) return null;
  return (
    <section aria-label="Kubernetes field managers">
      <h3>Kubernetes field managers</h3>
      <ul class="plain">{list.map((m, i) => (
        <li key={i}><strong>{m.manager || 'unknown'}</strong>{m.subresource ? ` (${m.subresource})` : ''} <span class="dim">{m.time && <time dateTime={m.time} title={m.time}>{ago(Date.parse(m.time))}</time>}</span></li>
      ))}</ul>
    </section>
  );
}

function History({ name, kv, first, hidden, putBack }: {
  name: Bytes; kv: KeyValue | null; first: Past; hidden: boolean; putBack: ((v: Version) => void) | null;
}) {
  const [older, setOlder] = useState<Past[]>([]);
  const [error, setError] = useState<Error | null>(null);
  useEffect(() => setOlder([]), [first]);
  const pages = [first, ...older];
  const all = pages.flatMap((p) => p.versions);
  const more = async () => {
    try { const p = await past(name, kv, all.at(-1)!.mod, new AbortController().signal); setOlder((o) => [...o, p]); } catch (e) { setError(e as Error); }
  };
  if (all.length === 0) return null;
  return (
    <section aria-label="History">
      <h3>History</h3>
      <ol class="versions">
        {all.map((v, i) => <Entry key={v.mod} version={v} before={all[i + 1]} hidden={hidden} authors={all.some((a) => a.author)} now={v.mod === kv?.mod} putBack={putBack} />)}
      </ol>
      {pages.at(-1)!.more ? <button type="button" onClick={more}>Load older versions</button>
        : all.at(-1)!.version !== 1 && <p class="dim">Older versions were compacted.</p>}
      <Trouble error={error} />
      <Command line={first.authors ? `detcdctl blame ${operands(name)}` : `detcdctl history --values ${operands(name)}`} />
    </section>
  );
}

function Entry({ version: v, before, hidden, authors, now, putBack }: {
  version: Version; before?: Version; hidden: boolean; authors: boolean; now: boolean; putBack: ((v: Version) => void) | null;
}) {
  const [open, setOpen] = useState(false);
  const [sides, setSides] = useState<[string, string] | null>(null);
  useEffect(() => { if (open && !hidden) comparable(before && !before.deleted ? before.value : '', v.deleted ? '' : v.value).then(setSides); }, [open, hidden, v, before]);
  return (
    <li>
      <div class="row">
        <button type="button" class="quiet turn-button" aria-expanded={open} disabled={hidden} onClick={() => setOpen(!open)}>
          <span class="turn" aria-hidden="true">{open ? '▾' : '▸'}</span> Revision {v.mod}
        </button>
        {v.deleted ? <span class="badge bad">deleted</span> : v.version === 1 ? <span class="badge">created</span> : null}
        {now && <span class="badge accent">current</span>}
        {!v.deleted && <span class="dim">{size(v.value.length)}</span>}
        {authors && <span><By author={v.author} /></span>}
        {putBack && !now && !v.deleted && <button type="button" class="end" onClick={() => putBack(v)}>Restore…</button>}
      </div>
      {open && !hidden && sides && <Difference before={sides[0]} after={sides[1]} />}
    </li>
  );
}
