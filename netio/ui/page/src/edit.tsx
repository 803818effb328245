// Changes to one key: edit, restore of an earlier version, and delete.
import { type ComponentChildren } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { Failure, type KeyValue, noLease, writeIfSame } from './api';
import { type Bytes, duration, encode, operands } from './bytes';
import { Difference } from './difference';
import { outage, withMajority } from './health';
import { inQueue, leaseName, timeToLive } from './lease';
import { Command, explain, Trouble, useAsked } from './parts';
import { typing } from './typing';
import { comparable, isKubernetes, type Meaning } from './value';

/** A pending write. text is the editor's initial content; if null, value is restored. */
export interface Draft {
  text: string | null; value: Bytes; lease: string; why: string;
  /** The revision that is restored. */
  revision?: number;
}

interface Target { name: Bytes; kv: KeyValue | null; done: (what: string) => void }

export function Actions({ name, kv, lease, means, edit, done }: Target & {
  lease: string; means: Meaning | null; edit: (d: Draft) => void;
}) {
  const [asks, ask] = useState(false);
  const [error, setError] = useState<Error | null>(null);
  const text = kv ? means?.text ?? null : '';
  const remove = async () => {
    try {
      if (await writeIfSame(name, kv)) done('Key deleted. Earlier versions are listed under History.');
      else setError(new Error('Not deleted: another client modified this key. Refresh and retry.'));
    } catch (e) { setError(ofWrite(e as Error)); }
    ask(false);
  };
  const why = kv ? 'Edit value' : 'Create key';
  return (
    <>
      {asks && <KubernetesWarning name={name} />}
      <div class="row actions">
        {text !== null
          ? <button type="button" onClick={() => edit({ text, value: kv?.value ?? '', lease, why })}>
            {kv ? 'Edit' : 'Create…'}</button>
          : <span class="dim">{means?.kubernetes ? 'Kubernetes manages this object. Edit it with kubectl.'
            : 'Binary values cannot be edited here.'}</span>}
        {kv && !asks && <button type="button" class="danger" onClick={() => ask(true)}>Delete…</button>}
        {asks && <span role="alertdialog" aria-label="Delete this key?">
          Delete this key?{' '}
          <button type="button" class="danger" onClick={remove} disabled={outage.value !== null}>
            Delete</button>{' '}
          <button type="button" onClick={() => ask(false)}>Cancel</button>
        </span>}
      </div>
      <Trouble error={error} />
    </>
  );
}

/** A write without a response may still have succeeded. */
function ofWrite(e: Error): Error {
  if (!(e instanceof Failure) || (e.status !== 0 && e.status < 500)) return e;
  return new Error(explain(e) + ' The write may still be applied. Check the key before you retry.');
}

/** Shows the editor, then the diff, and then writes unless the key has changed. */
export function Edit({ name, kv, draft, cancel, done, reload }: Target & {
  draft: Draft; cancel: () => void; reload: () => void;
}) {
  const editor = useMemo(() => (draft.text === null ? null : typing(draft.text)), [draft]);
  const [text, setText] = useState(editor?.shown ?? '');
  const [review, setReview] = useState(editor === null);
  const section = useRef<HTMLElement>(null);
  useEffect(() => {
    section.current?.scrollIntoView({ block: 'nearest' });
    section.current?.querySelector('textarea')?.focus();
  }, [review]);
  const broken = editor?.broken(text);
  const back = editor && <button type="button" onClick={() => setReview(false)}>Back to editor</button>;
  const leave = <button type="button" onClick={cancel}>Cancel</button>;
  const value = useMemo(
    () => (editor && review ? encode(editor.stored(text)) : draft.value), [review, draft]);
  // Text that is no longer valid JSON is compared by line with the editor's initial content.
  const typed: Sides | null = broken && kv?.value === draft.value
    ? [typing(draft.text!).shown, text] : null;
  const kubernetes = [draft.value, kv?.value ?? ''].some((v) => isKubernetes(name, v));
  if (draft.revision && kubernetes) {
    return (
      <section class="edit" aria-label={draft.why} ref={section}>
        <h3>{draft.why}</h3>
        <p class="note warn">
          <strong>The web UI does not restore Kubernetes objects.</strong> This command does, after
          it has checked the namespace and the controllers. See docs/undo.md.
        </p>
        <Command line={`detcdctl restore --to-revision ${draft.revision} ${operands(name)}`} />
        <div class="row actions">{leave}</div>
      </section>
    );
  }
  return (
    <section class="edit" aria-label={draft.why} ref={section}>
      <h3>{draft.why}</h3>
      {!review && <textarea value={text} onInput={(e) => setText(e.currentTarget.value)}
        rows={Math.min(24, Math.max(6, text.split('\n').length + 1))} spellcheck={false}
        aria-label="New value" />}
      {broken && <p class="note warn" role="status">
        <strong>Invalid JSON.</strong> {broken}. The value will be saved as typed.
      </p>}
      {review
        ? <Review name={name} kv={kv} value={value} lease={editor && kv ? kv.lease : draft.lease}
          typed={typed} done={done} reload={reload}>{back}{leave}</Review>
        : <div class="row actions">
          <button type="button" class="primary" onClick={() => setReview(true)}
            disabled={kv?.value === draft.value && text === editor?.shown}>Review changes</button>
          {leave}
        </div>}
    </section>
  );
}

type Sides = [before: string, after: string];

/** A write's preview, and its confirm button. */
function Review({ name, kv, value, lease, typed, done, reload, children }: Target & {
  value: Bytes; lease: string; typed: Sides | null; reload: () => void;
  children: ComponentChildren;
}) {
  const [error, setError] = useState<Error | null>(null);
  const [busy, setBusy] = useState(false);
  const [forGood, setForGood] = useState(false);
  const before = kv?.value ?? '';
  const sides = useAsked(() => comparable(before, value), [before + '\0' + value]).data;
  const left = useAsked(async (stop) => (lease === noLease ? null : withMajority(
    async (stop) => (await timeToLive(lease, false, stop))?.left ?? 0, stop)),
  [lease, !outage.value], 2000);
  const rule = leaseRule(name, kv, value, lease, left.data);
  const to = rule.then === 'write' ? { value, lease }
    : rule.then === 'ask' && forGood ? { value, lease: noLease } : null;
  const same = kv?.value === value && kv.lease === lease;
  const put = async () => {
    setBusy(true);
    try {
      if (await writeIfSame(name, kv, to!)) return done('Key saved.');
      setError(new Error('Not saved: another client modified this key. The diff now compares with the latest value.'));
      reload();
    } catch (e) {
      setError(ofWrite(e as Error));
      left.again();
    }
    setBusy(false);
  };
  const shown = typed ?? sides;
  return (
    <>
      {error && <p class="note bad" role="alert">{explain(error)}</p>}
      {same ? <p class="dim">The key already has this value.</p>
        : before === value
          ? <p class="dim">{kv ? 'The value is unchanged.' : 'The key will be created with an empty value.'}</p>
          : shown && <Difference before={shown[0]} after={shown[1]} />}
      {!same && rule.text && <div class={'note' + (rule.warns ? ' warn' : '')} data-test="lease">
        {rule.text}
        {rule.then === 'ask' && <label class="check">
          <input type="checkbox" checked={forGood} onChange={(e) => setForGood(e.currentTarget.checked)} />
          {' '}Save without a lease. The key will never expire.
        </label>}
      </div>}
      <Trouble error={left.error} />
      <KubernetesWarning name={name} />
      <div class="row actions">
        <button type="button" class="primary" onClick={put}
          disabled={busy || same || !to || outage.value !== null}>Save</button>
        {children}
      </div>
    </>
  );
}

/** How a write's lease affects it, and the preview's text. */
interface LeaseRule { then: 'write' | 'ask' | 'refuse'; text: string; warns?: boolean }

/**
 * The rules of `detcdctl restore`: a key gets its former lease, and expires with it. Only a
 * currently deleted key may be restored without it, as with --ended-leases. A key that would block
 * a lock or an election is never written. left is the lease's TTL in seconds, or null if unknown.
 */
function leaseRule(
  name: Bytes, now: KeyValue | null, value: Bytes, lease: string, left: number | null,
): LeaseRule {
  if (lease === (now?.lease ?? noLease)) {
    return { then: 'write', text: lease === noLease ? '' : `The key keeps its lease ${leaseName(lease)}.` };
  }
  const refuse = (text: string): LeaseRule => ({ then: 'refuse', text, warns: true });
  if (now && inQueue(name, now.lease)) {
    return refuse('The key belongs to a lock or election, and must keep its lease.');
  }
  if (lease === noLease) {
    const text = 'This version had no lease. The key will be detached from lease ' +
      `${leaseName(now!.lease)}, and will never expire.`;
    return { then: 'write', text, warns: true };
  }
  const queued = inQueue(name, lease);
  if (queued && value === '') { // election keys hold the candidate's name
    return refuse('A lock key cannot be restored. Its former owner would never release it, ' +
      'which would block all other clients.');
  }
  const its = `The key was attached to lease ${leaseName(lease)}`;
  if (left === null) return { then: 'refuse', text: `${its}. Checking its TTL…` };
  if (left > 0) {
    const text = `${its}, and will be reattached. The lease expires in ${duration(left)}, ` +
      'unless it is renewed.';
    return queued ? { then: 'write', warns: true, text: `${text} If the key is a candidate in ` +
      'an election, it blocks later candidates until then.' } : { then: 'write', text };
  }
  if (now) return refuse(`${its}, which expired or was revoked. This version cannot be restored.`);
  const ended = `${its}, which expired or was revoked.`;
  return queued ? refuse(`${ended} Without a lease it could block a lock or election forever.`)
    : { then: 'ask', text: ended, warns: true };
}

function KubernetesWarning({ name }: { name: Bytes }) {
  if (!name.startsWith('/registry/')) return null;
  return (
    <p class="note warn">
      <strong>This write bypasses Kubernetes validation.</strong> Prefer kubectl.
    </p>
  );
}
