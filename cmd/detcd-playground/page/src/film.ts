// A run's recording, as package sim/playground/recording defines it, and its state at any time. Times are simulated
// microseconds.

export const second = 1_000_000

export type Kind = 'state' | 'role' | 'message' | 'disk' | 'apply' | 'fault' | 'notice' | 'call' | 'answer'
  | 'return' | 'watch' | 'told' | 'leases' | 'output' | 'prompt' | 'say'

export interface Member {
  process: 'up' | 'paused' | 'down' | 'removed'
  role: string; term: number
  last: number; durable: number; commit: number; applied: number; terms: number[]
  snapshot?: number; unsynced?: number; waiting?: number
  ahead?: number; drift?: number; disk?: string; cut?: string
}

export const isCut = (from: Member, to: string) => !!from.cut?.split(' ').includes(to)

export interface Lease {
  id: string; owner: string; ttl: number; ends?: number; keys?: string[]; lock?: string; place?: number
}

export interface Event {
  /** The position in the film, from 1. The page assigns it. */
  id: number
  at: number; step: number; kind: Kind
  class?: string; who?: string; to?: string; text?: string; until?: number; lost?: boolean
  of?: number; cause?: number; code?: string; member?: Member; leases?: Lease[]
}

export interface Verdict {
  checked: number
  broken?: { at: number; promise: string; story: string; excuse?: string; diverged?: string }
}

export interface Reel { until: number; fingerprint: string; verdict: Verdict; over?: string; events: Event[] }

/** Events of one category, ordered by time. */
export class Track {
  readonly events: Event[] = []

  /** Counts the events up to a time. */
  count(time: number): number {
    let low = 0, high = this.events.length
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.events[middle].at <= time) low = middle + 1
      else high = middle
    }
    return low
  }

  last(time: number): Event | undefined { return this.events[this.count(time) - 1] }
  next(time: number): Event | undefined { return this.events[this.count(time)] }
  between(from: number, to: number): Event[] { return this.events.slice(this.count(from), this.count(to)) }

  /** Returns the last events up to a time, oldest first. */
  latest(time: number, most: number): Event[] {
    const end = this.count(time)
    return this.events.slice(Math.max(0, end - most), end)
  }
}

/**
 * Returns an event's tracks: by kind, by kind and actor, by parent event, and
 * flight (animated), lively (slows playback) and news (gets a caption).
 */
function tracksOf(e: Event): string[] {
  const names = ['all', e.kind, `${e.kind} ${e.who}`]
  const news = ['say', 'fault', 'notice'].includes(e.kind) && e.class !== 'start' || e.class === 'leader'
  if (e.of) names.push(`${e.kind} of ${e.of}`)
  if (e.until) names.push('flight')
  if (news) names.push('news')
  if (news || e.until && e.class !== 'heartbeat' || e.kind === 'disk' || e.kind === 'role') names.push('lively')
  return names
}

const nothing = new Track()

export class Film {
  private readonly tracks = new Map<string, Track>()
  private readonly memberNames = new Set<string>()
  private readonly clientsSince = new Map<string, number>()
  /** The time up to which the film is complete. */
  until = 0
  verdict: Verdict = { checked: 0 }
  over?: string

  track(name: string): Track { return this.tracks.get(name) ?? nothing }
  event(id?: number): Event | undefined { return this.track('all').events[(id ?? 0) - 1] }
  get length(): number { return this.track('all').events.length }

  add(reel: Omit<Reel, 'fingerprint'>) {
    for (const e of reel.events) {
      e.id = this.length + 1
      for (const name of tracksOf(e)) {
        if (!this.tracks.has(name)) this.tracks.set(name, new Track())
        this.track(name).events.push(e)
      }
      if (e.kind === 'state') this.memberNames.add(e.who!)
      if (['call', 'watch'].includes(e.kind) && !this.clientsSince.has(e.who!)) this.clientsSince.set(e.who!, e.at)
    }
    this.until = reel.until
    this.verdict = reel.verdict
    this.over = reel.over
  }

  /** Returns a copy without the events after a time. */
  cut(time: number): Film {
    const film = new Film()
    film.add({ until: time, verdict: this.verdict, events: this.track('all').latest(time, Infinity) })
    return film
  }

  /** The members at a time, by name. */
  members(time: number): Map<string, Member> {
    const all = new Map<string, Member>()
    for (const name of this.memberNames) {
      const member = this.track(`state ${name}`).last(time)?.member
      if (member && member.process !== 'removed') all.set(name, member)
    }
    return all
  }

  clients(time: number): string[] {
    return [...this.clientsSince].filter(([, since]) => since <= time).map(([name]) => name)
  }

  /** The first invariant violation, if it has occurred by a time. */
  violation(time: number): Verdict['broken'] {
    const { broken } = this.verdict
    return broken && broken.at <= time ? broken : undefined
  }

  /** A call's result, if it has completed. */
  outcome(call: Event, time: number): Event | undefined { return this.track(`return of ${call.id}`).last(time) }

  watches(time: number): Event[] {
    return this.track('watch').latest(time, 200).filter((w) => !w.of && !this.track(`watch of ${w.id}`).last(time))
  }

  /** The leases, and whether each holds its lock. */
  leases(time: number): (Lease & { holds: boolean })[] {
    const all = this.track('leases').last(time)?.leases ?? []
    return all.map((l) => ({ ...l, holds: !!l.lock && !all.some((o) => o.lock === l.lock && o.place! < l.place!) }))
  }
}

export function seconds(time: number, digits = 3): string { return (time / second).toFixed(digits) }

/** Describes an event. */
export function sentence(e: Event): string {
  if (e.kind === 'say' || e.kind === 'fault') return e.text ?? ''
  if (e.kind === 'watch') return `${e.who} watches ${e.text}`
  if (e.kind === 'return') return `${e.who} receives: ${e.text}`
  return e.to ? `${e.who} to ${e.to}: ${e.text}${e.lost ? ' (lost)' : ''}` : `${e.who} ${e.text}`
}

/** Splits off an event's first sentence, as a member's error may continue with long advice. */
export function headline(e: Event): [first: string, rest: string] {
  const text = sentence(e), end = e.kind === 'notice' ? text.search(/\. [A-Z]/) + 1 : 0
  return end && text.length > 160 ? [text.slice(0, end), text.slice(end + 1)] : [text, '']
}
