// One member: what can be done to it, and why it is as it is.
import { chosenMember } from './choice'
import { isCut, standing } from './cluster'
import type { Member } from './film'
import { now, run, type } from './player'
import { Events } from './why'

const runs = (m: Member) => m.process !== 'down'
const lacks = (trouble: string) => (m: Member) => !m.disk?.includes(trouble)

/** The names that the command fault has, their buttons, and when they can strike. */
const faults: [string, string, (m: Member) => boolean][] = [
  ['crash', 'Cut the power', runs],
  ['kill', 'Kill the process', runs],
  ['pause', 'Pause the process', (m) => m.process === 'up'],
  ['clock', 'Speed up the clock', (m) => !m.drift],
  ['slow', 'Slow the disk', lacks('slow')],
  ['full', 'Fill the disk', lacks('full')],
  ['flip', 'Flip a bit', (m) => runs(m) && lacks('damaged')(m)],
  ['wipe', 'Wipe the disk', lacks('wiped')],
  ['isolate', 'Cut all links', () => true],
]

/** It keeps the focus when it has done its work, as a disabled button would not. */
function Act({ command, label, can }: { command: string; label: string; can: boolean }) {
  return <button title={command} aria-disabled={!can} onClick={() => can && type('hand', command)}>{label}</button>
}

export function MemberPanel() {
  const film = run.value.shown, time = now.value, members = film.members(time)
  const name = members.has(chosenMember.value) ? chosenMember.value : [...members.keys()][0]
  const m = members.get(name)
  if (!m) return null
  const last = ['notice', 'role', 'disk', 'apply'].flatMap((kind) => film.track(`${kind} ${name}`).last(time) ?? [])
  return (
    <>
      <h2 class="large">{name}: {standing(m)}</h2>
      <div class="faults">
        <fieldset class="actions" disabled={run.value.address.without}>
          <legend>Break it</legend>
          {faults.map(([fault, label, can]) => <Act command={`fault ${fault} ${name}`} label={label} can={can(m)} />)}
          {[...members.keys()].filter((to) => to !== name).map((to) =>
            <Act command={`fault cut ${name} ${to}`} label={`Cut the link to ${to}`} can={!isCut(m, to)} />)}
        </fieldset>
        <fieldset class="actions" disabled={run.value.address.without}>
          <legend>Bring it back</legend>
          <Act command={`boot ${name}`} label="Start it as it is" can={!runs(m)} />
          <Act command={`mend ${name}`} label={`Mend ${name}`} can />
        </fieldset>
      </div>
      <h2>Why it is so</h2>
      <p class="dim">
        Term {m.term}. Its log ends with entry {m.last}: {m.durable} is synced, {m.commit} committed, {m.applied} applied.
        {m.snapshot && ` Its last snapshot is of entry ${m.snapshot}.`}
      </p>
      <Events events={last} />
    </>
  )
}
