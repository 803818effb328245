// The clients' leases and calls, and the checks' verdict on the responses.
import { explain } from './choice'
import { type Event, type Film, second, seconds } from './film'
import { now, run } from './player'

/** The most requests that are listed. The recording has the same limit for leases and their keys. */
const maxShown = 12

export function Clients() {
  const film = run.value.shown, time = now.value
  const leases = film.leases(time), watches = film.watches(time)
  const calls = film.track('call').latest(time, maxShown + 1).reverse()
  return (
    <>
      <Violation film={film} time={time} />
      {leases.length + watches.length > 0 && <h2>Leases, locks and watches</h2>}
      <ul class="holdings">
        {leases.map((l) => (
          <li key={l.id} title={`lease ${l.id}`}>
            <span>
              <b>{l.owner}</b> {l.lock ? l.holds ? 'holds' : 'waits for' : 'has a lease'} <code>{l.lock ?? l.keys?.join(' ')}</code>
            </span>
            {l.ends ? <meter aria-label="Remaining TTL in seconds" max={l.ttl} value={((l.ends - time) / second).toFixed(1)} />
              : <small>can't expire without a leader</small>}
          </li>
        ))}
        {watches.map((w) => (
          <li key={w.id}>
            <span><b>{w.who}</b> watches <code>{w.text}</code></span>
            <Heard event={film.track(`told of ${w.id}`).last(time)} />
          </li>
        ))}
      </ul>
      {leases.some((l, i) => i + 1 === maxShown || l.keys?.length === maxShown) &&
        <p class="dim">At most {maxShown} leases, and {maxShown} keys of each, are shown.</p>}
      <h2>Requests</h2>
      {calls.length === 0 && <p class="dim">No requests yet.</p>}
      <ol class="events">
        {calls.slice(0, maxShown).map((c) => <Call key={c.id} call={c} film={film} time={time} />)}
      </ol>
      {calls.length > maxShown && <p class="dim">Rewind to see earlier requests.</p>}
    </>
  )
}

function Heard({ event }: { event?: Event }) {
  return event ? <small>last event: {event.text}</small> : null
}

function Violation({ film, time }: { film: Film; time: number }) {
  const broken = film.violation(time)
  if (!broken) return null
  return (
    <div class="violation">
      <b>Invariant violated: {broken.promise}.</b> {broken.excuse}
      <pre>{broken.story}</pre>
    </div>
  )
}

/** The label and description of each call outcome. */
const marks = {
  waits: ['pending', 'No response yet.'],
  ok: ['completed', 'The response was not checked against the Raft log.'],
  right: ['verified', 'The response matches the Raft log.'],
  wrong: ['incorrect', 'The response violates an invariant.'],
  refused: ['rejected', 'The request was not applied.'],
  unknown: ['outcome unknown', 'The request may or may not be applied.'],
}

function Call({ call, film, time }: { call: Event; film: Film; time: number }) {
  const outcome = film.outcome(call, time), { checked, broken } = film.verdict
  const right = outcome && call.class === 'checked' && outcome.at <= checked && outcome.at < (broken?.at ?? Infinity)
  const mark = !outcome ? 'waits' : outcome.at === broken?.at ? 'wrong'
    : outcome.class === 'ok' && right ? 'right' : outcome.class as keyof typeof marks
  const [word, meaning] = marks[mark]
  return (
    <li>
      <button onClick={() => explain(film.track(`answer of ${call.id}`).last(time) ?? call)}>
        <span><b>{call.who}</b> <code>{call.text}</code></span>
        <span class={`mark ${mark}`} title={meaning}>{word}</span>
        <small>sent to {call.to} at {seconds(call.at, 2)} s: {outcome?.text ?? '…'}</small>
      </button>
    </li>
  )
}
