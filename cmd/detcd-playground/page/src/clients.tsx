// What clients have and have asked, and what the checks make of the answers.
import { explain } from './choice'
import { type Event, type Film, second, seconds } from './film'
import { now, run } from './player'

export function Clients() {
  const film = run.value.shown, time = now.value
  const leases = film.leases(time), watches = film.watches(time)
  const calls = film.track('call').latest(time, 12).reverse()
  return (
    <>
      <Verdict film={film} time={time} />
      {leases.length + watches.length > 0 && <h2>Leases, locks and watches</h2>}
      <ul class="holdings">
        {leases.map((l) => (
          <li key={l.id} title={`lease ${l.id}`}>
            <span>
              <b>{l.owner}</b> {l.lock ? l.holds ? 'holds' : 'waits for' : 'has a lease'} <code>{l.lock ?? l.keys?.join(' ')}</code>
            </span>
            {l.ends ? <meter aria-label="seconds left of the lease" max={l.ttl} value={((l.ends - time) / second).toFixed(1)} />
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
      <h2>History</h2>
      {calls.length === 0 && <p class="dim">No client has asked for anything yet.</p>}
      <ol class="events">{calls.map((c) => <Call key={c.id} call={c} film={film} time={time} />)}</ol>
    </>
  )
}

function Heard({ event }: { event?: Event }) {
  return event ? <small>last heard: {event.text}</small> : null
}

function Verdict({ film, time }: { film: Film; time: number }) {
  const { broken } = film.verdict
  if (!broken || broken.at > time) {
    return <p class="verdict kept"><b>Linearizable.</b> Every answer so far agrees with one order of all requests.</p>
  }
  return (
    <div class="verdict broken" role="alert">
      <b>A promise is broken: {broken.promise}.</b> {broken.excuse}
      <pre>{broken.story}</pre>
    </div>
  )
}

/** What has come of a call: a word, and what it means. */
const marks = {
  waits: ['waiting', 'The client has no answer yet.'],
  ok: ['answered', 'The client has its answer, which was not compared with the log.'],
  right: ['correct', 'The answer was compared with the log, and agrees with it.'],
  wrong: ['wrong', 'This answer breaks a promise.'],
  refused: ['refused', 'The request has had no effect.'],
  unknown: ['outcome unknown', "The client can't know whether its request has had an effect."],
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
        <small>asked {call.to} at {seconds(call.at, 2)} s: {outcome?.text ?? '…'}</small>
      </button>
    </li>
  )
}
