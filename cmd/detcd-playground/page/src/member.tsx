// One member's panel: its fault buttons, and the causes of its state.
import { chosenMember } from './choice'
import { standing } from './cluster'
import { isCut, type Member } from './film'
import { canType, now, run, type } from './player'
import { Events } from './why'

const runs = (m: Member) => m.process !== 'down'
const lacks = (trouble: string) => (m: Member) => !m.disk?.includes(trouble)

/** Each fault's name in the fault command, its label, and its precondition. */
const faults: [string, string, (m: Member) => boolean][] = [
  ['crash', 'Power failure', runs],
  ['kill', 'Kill process', runs],
  ['pause', 'Pause process', (m) => m.process === 'up'],
  ['clock', 'Clock drift', (m) => !m.drift],
  ['slow', 'Slow disk', lacks('slow')],
  ['full', 'Full disk', lacks('full')],
  ['flip', 'WAL bit flip', (m) => runs(m) && lacks('damaged')(m)],
  ['wipe', 'Wipe disk', lacks('wiped')],
  ['isolate', 'Partition', () => true],
]

/** It keeps the focus after a click, which a disabled button would lose. */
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
        <fieldset class="actions" disabled={!canType.value}>
          <legend>Inject a fault</legend>
          {faults.map(([fault, label, can]) => <Act command={`fault ${fault} ${name}`} label={label} can={can(m)} />)}
          {[...members.keys()].filter((to) => to !== name).map((to) =>
            <Act command={`fault cut ${name} ${to}`} label={`Cut link to ${to}`} can={!isCut(m, to)} />)}
        </fieldset>
        <fieldset class="actions" disabled={!canType.value}>
          <legend>Recover</legend>
          <Act command={`boot ${name}`} label="Restart only" can={!runs(m)} />
          <Act command={`mend ${name}`} label={`Repair ${name}`} can />
        </fieldset>
      </div>
      <h2>Raft state</h2>
      <p class="dim">
        Term {m.term}. Last index {m.last}, fsynced {m.durable}, committed {m.commit}, applied {m.applied}.
        {m.snapshot && ` Snapshot at index ${m.snapshot}.`}
      </p>
      <Events events={last} />
    </>
  )
}
