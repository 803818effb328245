// The result of the consistency checks. It is in the footer, which is always in view.
import { useComputed } from '@preact/signals'
import { showPanel } from './choice'
import { now, run } from './player'

export function Verdict() {
  const violation = useComputed(() => run.value.shown.violation(now.value)).value
  const meaning = violation?.story ?? 'All responses so far match one real-time order of requests.'
  return (
    <button class={`verdict ${violation ? 'broken' : 'kept'}`} title={meaning}
      onClick={() => showPanel('Clients')}>
      <span aria-live="polite">
        {violation ? `✗ Violated: ${violation.promise.split(' (')[0]}` : '✓ Linearizable'}
      </span>
    </button>
  )
}
