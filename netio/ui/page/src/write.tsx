// The button that confirms a write.
import { type ComponentChildren } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { Failure } from './api';
import { outage } from './health';
import { explain } from './parts';
import { writable } from './state';

/** Runs write once for a click, and only while writes are allowed. */
export function WriteButton({ write, failed, kind, disabled, children }: {
  write: () => Promise<void>; failed: (e: Error) => void; kind: 'primary' | 'danger';
  disabled?: boolean; children: ComponentChildren;
}) {
  const running = useRef(false); // state would be set too late for the next click
  const [busy, setBusy] = useState(false);
  const click = async (e: MouseEvent) => {
    // A double click's second half may land here, although the first was for another button.
    if (e.detail > 1 || running.current || !writable.value) return;
    running.current = true;
    setBusy(true);
    try {
      await write();
    } catch (e) { failed(ofWrite(e as Error)); }
    running.current = false;
    setBusy(false);
  };
  return (
    <button type="button" class={kind} onClick={click} aria-busy={busy}
      disabled={disabled || !writable.value || outage.value !== null}>{children}</button>
  );
}

/** A write without a response may still have succeeded. */
function ofWrite(e: Error): Error {
  if (!(e instanceof Failure) || (e.status !== 0 && e.status < 500) || e.atLearner) return e;
  return new Error(explain(e) + ' The write may still be applied. Check the key before you retry.');
}
