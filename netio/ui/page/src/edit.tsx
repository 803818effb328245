// Changes to one key: edit, restore of an earlier version, and delete.
import { type ComponentChildren } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { asksForLogin, type KeyValue, noLease, writeIfSame } from './api';
import { type Bytes, encode, operands, plural } from './bytes';
import { Difference } from './difference';
import { outage } from './health';
import { compacted, indented, isShallow, jsonError, looksLikeJSON } from './json';
import { timeToLive } from './lease';
import { leaseRule } from './leaserule';
import { Linked } from './manual';
import { Command, explain, Trouble, useAsked } from './parts';
import { unsaved, writable } from './state';
import { forEditor, withEnds } from './typing';
import { isKubernetes, type Meaning } from './value';
import { atVoter } from './voter';
import { WriteButton } from './write';

/** A pending write. text is the editor's initial content; if null, value is restored. */
export interface Draft {
  text: string | null; value: Bytes; lease: string; why: string;
  /** The key's mod revision when the draft began, or 0 if the key did not exist. */
  base: number;
  /** The revision that is restored. */
  revision?: number;
}

interface Target { name: Bytes; kv: KeyValue | null; done: (what: string) => void }

export function Actions({ name, kv, lease, means, hidden, edit, done }: Target & {
  lease: string; means: Meaning | null; hidden: boolean; edit: (d: Draft) => void;
}) {
  /** Whether the question is open. Null until it has been, so that nothing takes the focus. */
  const [asks, ask] = useState<boolean | null>(null);
  const [error, setError] = useState<Error | null>(null);
  const toggle = useRef<HTMLButtonElement>(null);
  useLayoutEffect(() => { if (asks !== null) toggle.current?.focus(); }, [asks]);
  const text = kv ? means?.text ?? null : '';
  const failed = (e: Error) => { setError(e); ask(false); };
  const remove = async () => {
    if (!await writeIfSame(name, kv)) {
      throw new Error('Not deleted: another client modified this key. Refresh and retry.');
    }
    ask(false);
    done('Key deleted.');
  };
  const begin = () => edit({
    text, value: kv?.value ?? '', lease, base: kv?.mod ?? 0, why: kv ? 'Edit value' : 'Create key',
  });
  return (
    <>
      {asks && <KubernetesWarning name={name} />}
      <div class="row actions">
        {text === null
          ? <span class="dim">{means?.kubernetes
            ? 'Kubernetes manages this object. Edit it with kubectl.'
            : 'Binary values cannot be edited here.'}</span>
          : !(kv && hidden) &&
            <button type="button" onClick={begin}>{kv ? 'Edit' : 'Create…'}</button>}
        {kv && (asks
          ? <span role="alertdialog" aria-label="Delete this key?">
            Delete this key?{' '}
            <WriteButton kind="danger" write={remove} failed={failed}>Delete</WriteButton>{' '}
            <button type="button" ref={toggle} onClick={() => ask(false)}>Cancel</button>
          </span>
          : <button type="button" class="danger" ref={toggle} onClick={() => ask(true)}>
            Delete…</button>)}
      </div>
      <Trouble error={error} />
    </>
  );
}

/** Shows the editor, then the diff, and then writes unless the key has changed. */
export function Edit({ name, kv, draft, cancel, done, reload }: Target & {
  draft: Draft; cancel: () => void; reload: () => void;
}) {
  const typed = draft.text !== null;
  const initial = useMemo(() => forEditor(draft.text ?? ''), [draft]);
  const [text, setText] = useState(initial);
  const [review, setReview] = useState(!typed);
  const section = useRef<HTMLElement>(null);
  useLayoutEffect(() => {
    section.current!.scrollIntoView({ block: 'nearest' });
    (section.current!.querySelector('textarea') ?? section.current!).focus();
  }, [review]);
  useLayoutEffect(() => { unsaved.value = text === initial ? null : { key: name, text }; }, [text]);
  // If the login has ended, the page that says so offers the text.
  useLayoutEffect(() => () => { if (!asksForLogin.peek()) unsaved.value = null; }, []);
  const wasJSON = useMemo(() => looksLikeJSON(initial) && !jsonError(initial), [initial]);
  const broken = wasJSON && jsonError(text);
  const value = useMemo(
    () => (typed && review ? encode(withEnds(text, draft.text!)) : draft.value), [review, draft]);
  const leave = <button type="button" onClick={cancel}>Cancel</button>;
  const kubernetes = !typed && [draft.value, kv?.value ?? ''].some((v) => isKubernetes(name, v));
  return (
    <section class="edit" aria-label={draft.why} tabIndex={-1} ref={section}>
      <h3>{draft.why}</h3>
      {!review && <textarea value={text} onInput={(e) => setText(e.currentTarget.value)}
        rows={Math.min(24, Math.max(6, text.split('\n').length + 1))} spellcheck={false}
        aria-label="New value" />}
      {broken && <p class="note warn" role="status">
        <strong>Invalid JSON.</strong> {broken}. The value will be saved as typed.
      </p>}
      {kubernetes ? <>
        <p class="note warn">
          <strong>The web UI does not restore Kubernetes objects.</strong> This command does, after
          it has checked the namespace and the controllers. <Linked text="See docs/undo.md." />
        </p>
        <Command line={`detcdctl restore --to-revision ${draft.revision} ${operands(name)}`} />
        <div class="row actions">{leave}</div>
      </> : review
        ? <Review name={name} kv={kv} draft={draft} value={value} done={done} reload={reload}>
          {typed && <button type="button" onClick={() => setReview(false)}>Back to editor</button>}
          {leave}
        </Review>
        : <div class="row actions">
          <button type="button" class="primary" onClick={() => setReview(true)}
            disabled={kv?.value === draft.value && text === initial}>Review changes</button>
          {leave}
          <Reformat text={text} set={setText} />
        </div>}
    </section>
  );
}

/** Reformats JSON in the editor. Saving never does, so the editor shows what will be stored. */
function Reformat({ text, set }: { text: string; set: (text: string) => void }) {
  if (!looksLikeJSON(text) || jsonError(text) || !isShallow(text)) return null;
  const end = text.endsWith('\n') ? '\n' : '';
  const oneLine = !text.trim().includes('\n');
  return (
    <button type="button" class="quiet end"
      onClick={() => set((oneLine ? indented(text) : compacted(text)) + end)}>
      {oneLine ? 'Indent JSON' : 'Compact JSON'}
    </button>
  );
}

/** A write's preview, and its confirm button. */
function Review({ name, kv, draft, value, done, reload, children }: Target & {
  draft: Draft; value: Bytes; reload: () => void; children: ComponentChildren;
}) {
  const [error, setError] = useState<Error | null>(null);
  const [forGood, setForGood] = useState(false);
  /** A write's success closes the editor, so nothing may be typed in the meantime. */
  const [saving, setSaving] = useState(false);
  /** The mod revision that the user has agreed to replace. */
  const [agreed, agree] = useState(draft.base);
  const typed = draft.text !== null;
  const mod = kv?.mod ?? 0;
  const lease = typed && kv ? kv.lease : draft.lease;
  const left = useAsked(async (stop) => (lease === noLease ? null : atVoter(
    async (stop) => (await timeToLive(lease, false, stop))?.left ?? 0, stop)),
  [lease, !outage.value], 2000);
  const rule = leaseRule(name, kv, value, lease, left.data);
  const to = rule.then === 'write' ? { value, lease }
    : rule.then === 'ask' && forGood ? { value, lease: noLease } : null;
  const same = kv?.value === value && kv.lease === lease;
  const put = async () => {
    setSaving(true);
    if (await writeIfSame(name, kv, to!)) return done('Key saved.');
    reload();
    throw new Error('Not saved: another client modified this key.');
  };
  const failed = (e: Error) => { setSaving(false); setError(e); left.again(); };
  return (
    <>
      {error && <p class="note bad" role="alert">{explain(error)}</p>}
      {same ? <p class="dim">The key already has this value.</p> : <>
        <Difference name={name} before={kv?.value ?? ''} after={value} verbatim typed={typed} />
        <p class="dim">The new value has {plural(value.length, 'byte')}.</p>
        {mod !== draft.base && <div class="note warn" data-test="conflict">
          <strong>The key was {kv ? `modified at revision ${mod}` : 'deleted'} after you
            began.</strong> The diff compares with its latest state.
          <Check checked={agreed === mod} set={(on) => agree(on ? mod : draft.base)}>
            Overwrite that change</Check>
        </div>}
        {rule.text && <div class={'note' + (rule.warns ? ' warn' : '')} data-test="lease">
          {rule.text}
          {rule.then === 'ask' && <Check checked={forGood} set={setForGood}>
            Save without a lease. The key will never expire.</Check>}
        </div>}
      </>}
      <Trouble error={left.error} />
      <KubernetesWarning name={name} />
      <div class="row actions">
        <WriteButton kind="primary" write={put} failed={failed}
          disabled={same || !to || (mod !== draft.base && mod !== agreed)}>Save</WriteButton>
        {!saving && children}
        {!writable.value && <span class="dim">Turn on "Allow writes" to save.</span>}
      </div>
    </>
  );
}

function Check({ checked, set, children }: {
  checked: boolean; set: (on: boolean) => void; children: ComponentChildren;
}) {
  return (
    <label class="check">
      <input type="checkbox" checked={checked} onChange={(e) => set(e.currentTarget.checked)} />
      {' '}{children}
    </label>
  );
}

function KubernetesWarning({ name }: { name: Bytes }) {
  if (!name.startsWith('/registry/')) return null;
  return (
    <p class="note warn">
      <strong>This write bypasses Kubernetes validation.</strong> Prefer kubectl.
    </p>
  );
}
