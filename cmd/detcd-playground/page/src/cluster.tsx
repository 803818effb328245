// The diagram: members, clients, and messages in flight.
import { chooseMember, chosenMember, explain, panel } from './choice'
import { type Event, type Film, isCut, type Member, second, seconds, sentence } from './film'
import { along, type Card, layOut, type Place, type Point, way } from './layout'
import { now, run } from './player'

const at = (p: Point) => `translate(${p.x.toFixed(1)} ${p.y.toFixed(1)})`
const short = (text: string, most: number) => text.length > most ? text.slice(0, most - 1) + '…' : text
export const standing = (m: Member) => m.process === 'up' ? m.role : m.process

export function Cluster() {
  const film = run.value.shown, time = now.value
  const members = film.members(time), clients = film.clients(time).slice(-6)
  const layout = layOut([...members.keys()], clients), { places, width, height, card } = layout
  const placed = (e: Event) => e.who !== e.to && places.has(e.who!) && places.has(e.to!)
  const wayOf = (e: Event) => way(layout, e.who!, e.to!)
  const calls = film.track('call').latest(time, 30).filter((c) => placed(c) && !film.outcome(c, time))
  const flights = film.track('flight').between(time - second / 10, time).filter((e) => e.until! > time && placed(e))
  return (
    <svg class={`cluster ${card.compact ? 'compact' : ''}`} viewBox={`0 0 ${width} ${height}`}
      role="group" aria-label="The cluster">
      <g aria-hidden="true">
        {[...members].flatMap(([a, m]) => [...members.keys()].filter((b) => a !== b).map((b) =>
          <Link key={`${a} ${b}`} corners={way(layout, a, b)} kind={isCut(m, b) ? 'cut' : ''} />))}
        {[...calls, ...film.watches(time).filter(placed)].map((e) =>
          <Link key={e.id} corners={wayOf(e)} kind={e.kind} />)}
        {clients.map((name) => <Client key={name} name={name} place={places.get(name)!} film={film} time={time} />)}
      </g>
      {[...members].map(([name, m]) =>
        <Figure key={name} name={name} member={m} place={places.get(name)!} card={card}
          diverged={film.violation(time)?.diverged === name} />)}
      <g aria-hidden="true">
        {flights.map((e) => <Flight key={e.id} event={e} corners={wayOf(e)} time={time} />)}
      </g>
    </svg>
  )
}

function Link({ corners, kind }: { corners: Point[]; kind: string }) {
  return (
    <g class={`link ${kind}`}>
      <polyline points={corners.map((p) => `${p.x.toFixed(1)},${p.y.toFixed(1)}`).join(' ')} />
      {kind === 'cut' && <path transform={at(along(corners, lostAt))} d="M-6-6 6 6M-6 6 6-6" />}
    </g>
  )
}

/** The fraction of a blocked link that a message travels. */
const lostAt = 0.35

function Flight({ event: e, corners, time }: { event: Event; corners: Point[]; time: number }) {
  const part = (time - e.at) / (e.until! - e.at)
  const label = e.kind === 'call' ? short(e.text!.split(' ')[0].replace(/Request$/, ''), 14) : e.class ?? ''
  const half = 8 + 3.8 * label.length
  return (
    <g class={`flight ${e.kind} ${e.class}`} transform={at(along(corners, e.lost ? Math.min(part, lostAt) : part))}
      opacity={e.lost ? 1 - part * part : 1} onPointerDown={() => explain(e)}>
      <title>{sentence(e)}</title>
      <circle class="reach" r="18" />
      {e.class === 'heartbeat' ? <circle r="3.5" />
        : <><rect x={-half} y="-11" width={2 * half} height="22" rx="11" /><text y="4.5">{label}</text></>}
    </g>
  )
}

/** The approximate width of a character. */
const letter = 6.6

function Client({ name, place, film, time }: { name: string; place: Place; film: Film; time: number }) {
  const call = film.track(`call ${name}`).last(time), waits = call && !film.outcome(call, time)
  const lease = film.leases(time).find((l) => l.owner === name)
  const watch = film.watches(time).find((w) => w.who === name)
  const doing = lease?.lock ? `${lease.holds ? 'holds' : 'awaits'} ${lease.lock}`
    : waits ? call.text! : watch ? `watches ${watch.text}` : ''
  const { w, h } = place, hasIcon = w > 80, left = hasIcon ? 36 - w : 6 - w
  const letters = Math.floor((w - left - 2) / letter)
  return (
    <g class={`client ${waits ? 'waits' : ''}`} transform={at(place)} onClick={() => explain(call)}>
      <rect x={-w} y={-h} width={2 * w} height={2 * h} rx="10" />
      {hasIcon && <path transform={at({ x: 19 - w, y: 0 })}
        d="M0-11a5 5 0 1 0 .01 0M-10 11a10 10 0 0 1 20 0z" />}
      <text class="name" x={left} y={doing ? -3 : 5}>{short(name, letters)}</text>
      <text class="dim" x={left} y="14">{short(doing, letters)}</text>
    </g>
  )
}

interface FigureProps { name: string; member: Member; place: Place; card: Card; diverged: boolean }

/** A compact card shows fewer entries, and leaves the indexes to the panel. */
function Figure({ name, member: m, place, card, diverged }: FigureProps) {
  const chosen = panel.value === 'Member' && chosenMember.value === name
  const onKeyDown = (e: KeyboardEvent) => {
    if (e.key !== 'Enter' && e.key !== ' ') return
    e.preventDefault()
    chooseMember(name)
  }
  const disk = [m.disk, m.unsynced ? `${m.unsynced} B unsynced` : ''].filter(Boolean).join(', ')
  const { width, height, compact } = card, terms = compact ? m.terms.slice(-5) : m.terms
  const [left, roleAt, letters] = compact ? [10, 44, 16] : [14, 62, 25]
  const [nameY, termY, logY, diskY] = compact ? [23, 41, 48, 94] : [30, 50, 62, 133]
  return (
    <g class={`member ${standing(m)} ${chosen ? 'chosen' : ''} ${diverged ? 'diverged' : ''}`}
      role="button" tabindex={0} onClick={() => chooseMember(name)} onKeyDown={onKeyDown}
      aria-label={`${name}, ${standing(m)}, term ${m.term}${diverged ? ', data diverged' : ''}`}
      transform={`${at({ x: place.x - place.w, y: place.y - place.h })} scale(${2 * place.w / width})`}>
      <rect class="card" width={width} height={height} rx="14" />
      <text class="name" x={left} y={nameY}>{name}</text>
      <text class="role" x={roleAt} y={nameY}>{standing(m)}</text>
      <g class="inside">
        <text class="dim" x={left} y={termY}>{short(`term ${m.term}`, letters)}</text>
        <Clock member={m} middle={{ x: width - left - 12, y: nameY - 4 }} />
        {terms.map((term, i) => term > 0 && (
          <Entry key={i} index={m.last - terms.length + 1 + i} term={term} member={m}
            corner={{ x: left + 24 * i, y: logY }} />
        ))}
        {!compact && <text class="dim" x={left} y="106">commit {m.commit}, applied {m.applied}</text>}
      </g>
      <g class={`disk ${m.disk ? 'ill' : m.unsynced ? 'busy' : ''}`} transform={at({ x: left, y: diskY })}>
        <path d="M1-10a7 3 0 1 0 14 0a7 3 0 1 0-14 0v10a7 3 0 0 0 14 0v-10" />
        <text x="22">{short(disk || (m.process === 'down' ? 'offline' : 'WAL synced'), letters)}</text>
      </g>
      {(diverged || m.waiting! > 3) && (
        <g class="badge" transform={at({ x: width / 2, y: height })}>
          <rect x="-74" y="-9" width="148" height="19" rx="9" />
          <text y="5">{diverged ? 'data diverged' : `${m.waiting} requests queued`}</text>
        </g>
      )}
    </g>
  )
}

interface EntryProps { index: number; term: number; member: Member; corner: Point }

function Entry({ index, term, member: m, corner }: EntryProps) {
  const state = index > m.durable ? 'unsynced' : index > m.commit ? 'synced' : 'committed'
  return (
    <g class={`entry ${state} term-${term % 4}`} transform={at(corner)}>
      <title>entry {index} of term {term}: {state}</title>
      <rect width="21" height="25" rx="4" />
      <text x="10.5" y="16.5">{index % 100}</text>
    </g>
  )
}

/** Its hand goes round once in ten seconds. */
function Clock({ member: m, middle }: { member: Member; middle: Point }) {
  const ahead = (m.ahead ?? 0) + now.value * (m.drift ?? 0) / second
  return (
    <g class={`clock ${m.drift ? 'ill' : ''}`} transform={at(middle)}>
      <title>Local clock</title>
      <circle r="11" />
      <path d="M0 0v-8" transform={`rotate(${Math.round((now.value + ahead) / second * 36) % 360})`} />
      {ahead > second / 10 && <text x="14" y="25">+{seconds(ahead, 1)} s</text>}
    </g>
  )
}

export function Legend() {
  return (
    <p class="legend">
      Raft log: <span><i class="unsynced" /> unsynced</span>{' '}
      <span><i class="synced" /> fsynced</span> <span><i class="committed" /> committed,</span>
      {' '}colored by term.{' '}
      <span>
        <svg class="clock" viewBox="-13 -13 26 26" aria-hidden="true">
          <circle r="11" /><path d="M0 0l5-6" />
        </svg> Local clock.
      </span>{' '}
      Click for details.
    </p>
  )
}
