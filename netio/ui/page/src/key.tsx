// The view of one key: its value, author, time and earlier versions, and its editor.
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { type KeyValue, noLease, range } from './api';
import { ago, type Bytes, count, decode, operands, readable, size } from './bytes';
import { Actions, type Draft, Edit } from './edit';
import { outage } from './health';
import { By, History, type Past, past, type Version } from './history';
import { inQueue, leaseName } from './lease';
import { managers } from './managers';
import { usePages } from './paging';
import { Command, Copy, Omitted, say, Trouble, useAsked } from './parts';
import { Hidden, isSecret, revealed } from './secret';
import { here, link, mayDiscard, useParam, writable } from './state';
import { refresh } from './tree';
import { type Form, type Meaning, meaning, write } from './value';

/** What a read of a key returned. */
interface Read { kv: KeyValue | null; revision: number; means: Meaning | null }

export function Key({ name }: { name: Bytes }) {
  const { data, error, again } = useAsked(async (stop): Promise<Read> => {
    const { keys: [kv = null], revision } = await range(name, {}, stop);
    return { kv, revision, means: kv && await meaning(kv.value) };
  }, [name]);
  const latest = useAsked(async (stop) => {
    const { keys, revision } = await range(name, { keysOnly: true }, stop);
    return { mod: keys[0]?.mod ?? 0, revision };
  }, [name], 4000).data;
  const article = useRef<HTMLElement>(null);
  // For a control that disappears when it is used.
  const takeFocus = () => article.current?.focus({ preventScroll: true });
  // The displayed value never refreshes by itself.
  const newer = data && latest && latest.revision > data.revision &&
    latest.mod !== (data.kv?.mod ?? 0);
  return (
    <article class="card" aria-label={'Key ' + readable(name)} tabIndex={-1} ref={article}>
      <a class="back" href={here({ key: '', format: '', revisions: '' })}>← All keys</a>
      <header class="key-head">
        <h2 class="key"><Parts name={name} /></h2>
        {newer
          ? <button type="button" class="primary" onClick={() => { takeFocus(); again(); }}>
            Refresh (key {latest.mod ? 'modified' : 'deleted'})</button>
          : <Copy text={decode(name) ?? readable(name)} what="key" />}
      </header>
      <Trouble error={error} />
      {data && <Contents name={name} read={data} reload={again} takeFocus={takeFocus} />}
    </article>
  );
}

function Contents({ name, read, reload, takeFocus }: {
  name: Bytes; read: Read; reload: () => void; takeFocus: () => void;
}) {
  const { kv, means } = read;
  const [retries, setRetries] = useState(0);
  const history = usePages<Past>(
    (previous, stop) => past(name, kv, previous, stop), [read, retries]);
  // A reload drops the further pages, so the end of an outage causes one only if it adds something.
  useEffect(() => {
    const lacking = history.error || history.pages.some((p) => !p.complete);
    if (lacking && !outage.value) setRetries(retries + 1);
  }, [!outage.value]);
  const versions = history.pages.flatMap((p) => p.versions);
  const [draft, setDraft] = useState<Draft | null>(null);
  const hidden = isSecret(name, means) && revealed.value !== name;
  const close = () => { setDraft(null); takeFocus(); };
  const written = (what: string) => { close(); say(what); reload(); refresh(); };
  const restore = (v: Version) => {
    if (!mayDiscard()) return;
    setDraft({ text: null, value: v.value, lease: v.lease, base: kv?.mod ?? 0,
      why: `Restore revision ${v.mod}`, revision: v.mod });
  };
  // A lock key is useless without its lease, even if it is written again.
  const lease = kv?.lease ?? versions.find((v) => inQueue(name, v.lease))?.lease ?? noLease;
  const leaseKnown = kv !== null || history.pages.length > 0 || history.error !== null;
  return (
    <>
      {kv ? <Facts kv={kv} latest={versions[0]} /> : <p class="note">
        Key not found. {versions.length > 0 && 'Earlier versions are listed under History.'}
      </p>}
      {hidden && !draft && (kv || versions.length > 0) && <Hidden name={name} />}
      {means && !hidden && !draft && <Value means={means} />}
      {leaseKnown && writable.value && !draft && <Actions key={kv?.mod} name={name} kv={kv}
        lease={lease} means={means} hidden={hidden} edit={setDraft} done={written} />}
      {draft && <Edit key={draft.why} name={name} kv={kv} draft={draft} done={written}
        cancel={() => { if (mayDiscard()) close(); }} reload={reload} />}
      {means?.kubernetes && <Managers object={means.object} />}
      <Command line={`detcdctl get ${operands(name)}`} />
      <History name={name} current={kv?.mod} history={history}
        restore={writable.value ? restore : undefined} />
    </>
  );
}

/** The key's name, with a link to each of its folders. */
function Parts({ name }: { name: Bytes }) {
  const parts = name.match(/[^/]*\/|[^/]+$/g) ?? [name];
  let at = '';
  return <>{parts.map((p) => {
    at += p;
    return at === name ? <span key={at}>{readable(p)}</span>
      : <a key={at} href={link('keys', { in: at })}>{readable(p)}</a>;
  })}</>;
}

function Facts({ kv, latest }: { kv: KeyValue; latest?: Version }) {
  const author = latest?.mod === kv.mod && latest.author;
  const lease = leaseName(kv.lease);
  return (
    <dl class="facts">
      <div><dt>Version</dt><dd>{count(kv.version)}</dd></div>
      <div><dt>Mod revision</dt><dd data-test="revision">{kv.mod}</dd></div>
      <div><dt>Create revision</dt><dd>{kv.create}</dd></div>
      <div><dt>Value size</dt><dd>{size(kv.value.length)}</dd></div>
      {kv.lease !== noLease &&
        <div><dt>Lease</dt><dd><a href={link('leases', { lease })}>{lease}</a></dd></div>}
      {author && <div><dt>Last modified</dt><dd><By author={author} /></dd></div>}
    </dl>
  );
}

const formNames: Record<Form, string> = { yaml: 'YAML', json: 'JSON', text: 'Text', hex: 'Hex' };

/** Browsers take seconds to lay out megabytes of text. */
const charactersAtFirst = 100_000;

function Value({ means }: { means: Meaning }) {
  const [asked, setForm] = useParam('format');
  const form = means.forms.find((f) => f === asked) ?? means.forms[0];
  const text = useMemo(() => write(means, form), [means, form]);
  const [whole, setWhole] = useState<Form | null>(null);
  const shown = whole === form ? text : text.slice(0, charactersAtFirst);
  return (
    <section aria-label="Value">
      <div class="row bar-row">
        <div class="choice" role="group" aria-label="Format">
          {means.forms.map((f) => (
            <button type="button" key={f} aria-pressed={f === form} onClick={() => setForm(f)}>
              {formNames[f]}</button>
          ))}
        </div>
        <Copy text={text} what="value" />
      </div>
      <pre class="value" tabIndex={0} data-test="value">
        {shown || <span class="dim">(empty)</span>}
      </pre>
      <Omitted shown={shown.length} of={text.length} what="characters"
        more={() => setWhole(form)} label="Show all" />
      {form === 'yaml' && managers(means.object).length > 0 &&
        <Omitted>metadata.managedFields is shown only as JSON.</Omitted>}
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
        <li key={i}>
          <strong>{m.manager || 'unknown'}</strong>{m.subresource && ` (${m.subresource})`}{' '}
          {m.time &&
            <time class="dim" dateTime={m.time} title={m.time}>{ago(Date.parse(m.time))}</time>}
        </li>
      ))}</ul>
    </section>
  );
}
