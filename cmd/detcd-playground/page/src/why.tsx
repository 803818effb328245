// An event's causes, and the code that produced it.
import { signal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { writeAddress } from './address'
import { chosenEvent, explain } from './choice'
import { type Event, type Film, headline, seconds } from './film'
import { now, run } from './player'
import { Command } from './replay'
import { load } from './simulator'

type Sources = Record<string, { file: string; line: number; text: string } | undefined>
const sources = signal<Sources | undefined>(undefined)

export function Events({ events }: { events: Event[] }) {
  return (
    <ol class="events">
      {events.map((e) => (
        <li key={e.id}>
          <button onClick={() => explain(e)}><span>{headline(e)[0]}</span><small class="time">{seconds(e.at)} s</small></button>
        </li>
      ))}
    </ol>
  )
}

function causesOf(film: Film, e: Event): Event[] {
  const causes: Event[] = []
  for (let cause = film.event(e.cause); cause && causes.length < 8; cause = film.event(cause.cause)) causes.push(cause)
  return causes
}

export function Why() {
  const film = run.value.shown, e = chosenEvent.value
  if (!e || film.event(e.id) !== e || e.at > now.value) {
    return (
      <>
        <p class="dim">Select a message in the diagram, or an event below, to see its causes and source code.</p>
        <Events events={film.track('lively').latest(now.value, 14).filter((e) => e.kind !== 'say').reverse()} />
      </>
    )
  }
  const causes = causesOf(film, e), first = causes.at(-1) ?? e, [title, rest] = headline(e)
  const address = writeAddress({ ...run.value.address, moment: e.at })
  return (
    <>
      <h2 class="large">{title}</h2>
      {rest && <p>{rest}</p>}
      <p class="dim">At {seconds(e.at)} s. <button class="plain" onClick={() => explain()}>Select another event</button></p>
      <h2>Caused by</h2>
      <Events events={causes} />
      {!first.cause && <p class="dim">{first.code ? `Triggered by a timer on ${first.who}.` : 'Triggered from outside the cluster.'}</p>}
      {e.code && <Code names={e.code.split(' ')} />}
      {!run.value.address.without &&
        <Command title="Break at this event in a debugger" text={`go run ./cmd/detcd-sim debug -at=${e.step} -address='${address}'`} />}
    </>
  )
}

function Code({ names }: { names: string[] }) {
  useEffect(() => {
    if (!sources.value) load<Sources>('code').then((all) => { sources.value = all }, () => { sources.value = {} })
  }, [])
  return (
    <>
      <h2>Call stack</h2>
      {names.map((name, i) => {
        const source = sources.value?.[name]
        return (
          <details key={name} open={i === 0}>
            <summary><code>{name}</code> {source && <small>{source.file}:{source.line}</small>}</summary>
            <pre tabIndex={0}>{source?.text ?? (sources.value ? 'Failed to load the source.' : 'Loading…')}</pre>
          </details>
        )
      })}
    </>
  )
}
