// The scene list and the caption.
import { signal, useComputed } from '@preact/signals'
import { type Address, setting, writeAddress } from './address'
import { explain } from './choice'
import { type Film, headline, second, sentence } from './film'
import icon from './icon.svg'
import {
  atEnd, canType, failure, now, open, play, playing, reading, run, starved, type,
} from './player'
import { quorumNote } from './quorum'
import { Share } from './share'

/** play.Scene documents the fields. */
export interface Scene { name: string; title: string; group: string; report?: string; protection?: string }
export const scenes = signal<Scene[]>([])
const groups = { free: 'Sandbox', lesson: 'How it works', outage: 'Famous outages' }

const project = 'https://github.com/detcd/detcd'
const skipped = 'detcd-playground-skip'

/** Returns the default scene. A browser may deny access to localStorage. */
export function usualScene(): string {
  try { return localStorage.getItem(skipped) ? 'free' : 'opening' } catch { return 'opening' }
}

function skipForGood() {
  try { localStorage.setItem(skipped, 'yes') } catch { /* the choice is not remembered */ }
  go({ scene: 'free', plan: [] })
}

function go(address: Address) {
  history.pushState(null, '', writeAddress(address))
  void open(address)
}

const title = <h1><img src={icon} alt="" />detcd <span>playground</span></h1>

/** Replaces the whole page, as a run that never began has no picture, verdict or controls. */
export function Failure() {
  return (
    <section class="failure">
      {title}
      <p class="error" role="alert">{failure.value}</p>
      <a href={location.pathname}>Start over</a>
    </section>
  )
}

export function Header() {
  const { scene, plan } = run.value.address
  const scripted = scenes.value.some((s) => s.name === scene && s.group !== 'free')
  const fixed = scripted ? 'This scene has its own cluster. Select a sandbox first.' : undefined
  const members = setting(plan, 'Members') ?? '3', seed = setting(plan, 'Seed') ?? ''
  const anew = (members: string, seed: string) =>
    go({ scene: scene === 'empty' ? scene : 'free', plan: [`set Members ${members}`, `set Seed ${seed || 1}`] })
  return (
    <header class="row">
      <div class="about">
        {title}
        <p>
          <a href={project} rel="noreferrer" target="_blank">detcd</a> is a replicated key-value store
          with etcd's API.
        </p>
      </div>
      <select aria-label="Scene" value={scene} onChange={(e) => go({ scene: e.currentTarget.value, plan: [] })}>
        {Object.entries(groups).map(([group, label]) => (
          <optgroup label={label}>
            {scenes.value.filter((s) => s.group === group).map((s) => <option value={s.name}>{s.title}</option>)}
          </optgroup>
        ))}
      </select>
      <select aria-label="Members" value={members} disabled={scripted} title={fixed}
        onChange={(e) => anew(e.currentTarget.value, seed)}>
        {[1, 3, 5, 7].map((n) => <option value={n}>{n} {n > 1 ? 'members' : 'member'}</option>)}
      </select>
      <input type="number" aria-label="Seed" placeholder="Seed" min="0" max="999999999" value={seed}
        disabled={scripted} title={fixed}
        onChange={(e) => e.currentTarget.reportValidity() && anew(members, String(+e.currentTarget.value))} />
      <button class="primary" disabled={!canType.value} onClick={() => type('hand', 'mend')}>Repair all</button>
      <Share />
    </header>
  )
}

/** Returns the scene's caption while it plays, and afterwards the latest notable event. */
function caption(film: Film, time: number): string {
  const said = film.track('say').last(time), news = film.track('news').last(time)
  if (said && (said.class !== 'end' || said === news)) return sentence(said)
  if (!news) return film.length ? 'The members start and elect their first leader.' : ''
  const [first] = headline(news)
  const text = news.class === 'leader' ? `A quorum elected ${first.replace(' is ', ' ')}` : first
  const told = text.replace(/\.?$/, '.')
  const note = quorumNote(film.members(time))
  if (note) return `${told} ${note}`
  const refusal = film.track('output hand').last(time)
  return refusal?.class === 'error' && refusal.at > Math.max(news.at, time - 3 * second) ? refusal.text! : told
}

export function Story() {
  const text = useComputed(() => {
    const film = run.value.shown
    return atEnd.value ? `${film.over} Rewind, or start over.` : caption(film, now.value)
  })
  const ended = useComputed(() => run.value.shown.track('say').last(now.value)?.class === 'end').value
  const news = useComputed(() => run.value.shown.track('news').last(now.value)).value
  const { address, error } = run.value
  const at = scenes.value.findIndex((s) => s.name === address.scene), scene: Scene | undefined = scenes.value[at]
  const next = scenes.value.find((s, i) => i > at && s.group !== 'free')
  const again = (without: boolean) => go({ scene: address.scene, plan: [], without })
  const settings = address.plan.filter((line) => line.startsWith('set '))
  const startOver = () => go({ ...address, plan: settings, moment: undefined })
  return (
    <section class={`story ${address.without ? 'recorded' : ''} ${ended ? 'ended' : ''}`} aria-label="Caption">
      <p class="sentence" aria-live="polite" aria-atomic="true">{text}</p>
      {error.value && <p class="error" role="alert">{error.value}</p>}
      <div class="row">
        {scene && scene.group !== 'free' && !ended &&
          <button class="primary" aria-disabled={playing.value && !reading.value} onClick={() => play(true)}>Continue</button>}
        {ended && news && headline(news)[1] &&
          <button onClick={() => explain(news)}>Show full message</button>}
        {scene?.protection && (
          <>
            <button aria-pressed={!address.without} onClick={() => again(false)}>With safeguard</button>
            <button aria-pressed={!!address.without} onClick={() => again(true)}>Without safeguard</button>
          </>
        )}
        {ended && next && <button onClick={() => go({ scene: next.name, plan: [] })}>Next: {next.title.split(' (')[0]}</button>}
        <button onClick={startOver}>Start over</button>
        {scene?.report && <a href={scene.report} rel="noreferrer" target="_blank">Postmortem</a>}
        {address.scene === 'opening' && <button class="plain" onClick={skipForGood}>Always skip the intro</button>}
        {starved.value && <small role="status">Waiting for the simulator…</small>}
      </div>
      {scene?.protection && (
        <p class="note">
          {address.without ? <><b>Read-only recording.</b> Safeguard removed</> : 'Safeguard'}: {scene.protection}.
        </p>
      )}
    </section>
  )
}
