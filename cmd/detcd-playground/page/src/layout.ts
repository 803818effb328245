// Positions members and clients in the diagram, and routes the lines between them.
//
// Members stand on both sides of an aisle, and clients before its entrance. A line that would pass
// behind a member goes through the aisle instead.
import { signal } from '@preact/signals'

export interface Point { x: number; y: number }
/** A center, and half the width and height. */
export interface Place extends Point { w: number; h: number }

/** A member's card, before scaling. */
export interface Card { width: number; height: number; compact: boolean }
const full: Card = { width: 216, height: 148, compact: false }
const compact: Card = { width: 156, height: 108, compact: true }

export interface Layout {
  width: number; height: number; card: Card
  places: Map<string, Place>
  /** The start of each client's lines, on the side that faces the members. */
  ports: Map<string, Point>
  /** The nearest point of the aisle. */
  aisle: (p: Point) => Point
}

/** Returns a signal that tracks a media query. */
function media(query: string) {
  const list = matchMedia(query), holds = signal(list.matches)
  list.addEventListener('change', () => { holds.value = list.matches })
  return holds
}

// A phone in either orientation. style.css has the same queries.
const upright = media('(max-width: 700px) and (min-height: 521px)')
const sideways = media('(max-height: 520px)')

export function layOut(members: string[], clients: string[]): Layout {
  if (upright.value) return columns(members, clients)
  return sideways.value ? ring(members, clients, { width: 580, height: 330, card: compact }, 1)
    : ring(members, clients, { width: 900, height: 540, card: full }, 1.1)
}

/** Clients on the left, and members on a ring that is open towards them. */
function ring(
  members: string[], clients: string[], frame: Pick<Layout, 'width' | 'height' | 'card'>,
  zoom: number,
): Layout {
  const { width, height, card } = frame, n = members.length
  const scale = zoom * (n <= 3 ? 1 : n <= 5 ? 0.84 : n <= 7 ? 0.64 : 0.6)
  const w = scale * card.width / 2, h = scale * card.height / 2
  const clientWidth = card.compact ? 122 : 170, entrance = clientWidth + 50, margin = 12
  const angles = members.map((_, i) => 2 * Math.PI * (i + 0.5) / n)
  const xs = spread(angles.map((a) => -Math.cos(a)), entrance + 20 + w, width - margin - w)
  const ys = spread(angles.map((a) => -Math.sin(a)), margin + h, height - margin - h)
  const places = new Map(members.map((name, i) => [name, { x: xs[i], y: ys[i], w, h }]))
  const ports = new Map<string, Point>()
  clients.forEach((name, i) => {
    const y = height / 2 + (i - (clients.length - 1) / 2) * height / 6.5
    places.set(name, { x: 4 + clientWidth / 2, y, w: clientWidth / 2, h: 22 })
    ports.set(name, { x: 4 + clientWidth, y })
  })
  return { ...frame, places, ports, aisle: (p) => ({ x: Math.max(p.x, entrance), y: height / 2 }) }
}

/** Scales values to a range. */
function spread(values: number[], from: number, to: number): number[] {
  const least = Math.min(...values), span = Math.max(...values) - least
  return values.map((v) => from + (to - from) * (span < 0.01 ? 0.5 : (v - least) / span))
}

/** Clients on top, and unscaled members below them in two columns. */
function columns(members: string[], clients: string[]): Layout {
  const width = 380, middle = width / 2, entrance = 72
  const w = compact.width / 2, h = compact.height / 2
  const rowAt = (i: number) => entrance + 12 + h + Math.floor(i / 2) * (2 * h + 40)
  const places = new Map(members.map((name, i) => {
    const x = i % 2 ? width - 3 - w : i === members.length - 1 ? middle : 3 + w
    return [name, { x, y: rowAt(i), w, h }]
  }))
  const ports = new Map<string, Point>(), each = width / Math.max(3, clients.length)
  clients.forEach((name, i) => {
    const x = middle + (i - (clients.length - 1) / 2) * each
    places.set(name, { x, y: 24, w: each / 2 - 3, h: 22 })
    ports.set(name, { x, y: 46 })
  })
  const height = rowAt(Math.max(0, members.length - 1)) + h + 12
  const aisle = (p: Point) => ({ x: middle, y: Math.max(p.y, entrance) })
  return { width, height, card: compact, places, ports, aisle }
}

/** Returns the polyline between the edges of two members or clients. */
export function way(layout: Layout, from: string, to: string): Point[] {
  const end = (name: string): Place => {
    const port = layout.ports.get(name)
    return port ? { ...port, w: 0, h: 0 } : layout.places.get(name)!
  }
  const a = end(from), b = end(to), { aisle, ports } = layout
  const others = [...layout.places]
    .filter(([name]) => name !== from && name !== to && !ports.has(name))
  const detours = [[], [aisle(a)], [aisle(b)], [aisle(a), aisle(b)]]
  const ways = detours.map((via) => [edge(a, via[0] ?? b), ...via, edge(b, via.at(-1) ?? a)])
  const free = (corners: Point[]) =>
    legs(corners).every(([p, q]) => !others.some(([, place]) => crosses(p, q, place)))
  const corners = ways.filter(free).sort((one, other) => length(one) - length(other))[0] ?? ways[3]
  return ports.has(from) || ports.has(to) ? corners : keepRight(corners)
}

/** Returns where the line from a box's center to a point leaves the box. */
function edge(place: Place, towards: Point): Point {
  const dx = Math.abs(towards.x - place.x), dy = Math.abs(towards.y - place.y)
  const part = Math.min(place.w / dx, place.h / dy)
  return between(place, towards, part || 0) // NaN if the point is the center
}

/** Reports whether a straight line passes near a box. */
function crosses(p: Point, q: Point, place: Place): boolean {
  const near = 10
  let enters = 0, leaves = 1
  for (const [axis, half] of [['x', place.w + near], ['y', place.h + near]] as const) {
    const parts = [-half, half].map((side) => (place[axis] + side - p[axis]) / (q[axis] - p[axis]))
    enters = Math.max(enters, Math.min(...parts))
    leaves = Math.min(leaves, Math.max(...parts))
  }
  return enters < leaves
}

/** Gives each direction between two members its own side. */
function keepRight(corners: Point[]): Point[] {
  const a = corners[0], b = corners.at(-1)!, side = 6 / (distance(a, b) || 1)
  return corners.map((p) => ({ x: p.x - side * (b.y - a.y), y: p.y + side * (b.x - a.x) }))
}

/** Returns the point at a fraction of a polyline. */
export function along(corners: Point[], part: number): Point {
  let left = part * length(corners)
  for (const [p, q] of legs(corners)) {
    if (left < distance(p, q)) return between(p, q, left / distance(p, q))
    left -= distance(p, q)
  }
  return corners.at(-1)!
}

const legs = (corners: Point[]) => corners.slice(1).map((q, i) => [corners[i], q])
const distance = (p: Point, q: Point) => Math.hypot(q.x - p.x, q.y - p.y)
const length = (corners: Point[]) => legs(corners).reduce((sum, [p, q]) => sum + distance(p, q), 0)
const between = (p: Point, q: Point, part: number) =>
  ({ x: p.x + part * (q.x - p.x), y: p.y + part * (q.y - p.y) })
