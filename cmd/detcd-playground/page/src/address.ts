// The fragment of the page's URL. Package play parses the same format.
import { second, seconds } from './film'

export interface Address {
  scene: string
  /** Plan lines: the seed, the number of members, and timed input. */
  plan: string[]
  /** If missing, the scene plays from its start. */
  moment?: number
  /** Selects the recording of a build without the scene's safeguard. */
  without?: boolean
}

/** Ends every link. Without it, most prefixes of a link would be valid, and another run. */
const linkEnd = '&end'

/** Parses a URL, and throws an error if it is cut off or damaged. */
export function readAddress(url: string, usualScene: string): Address {
  if (!url.includes('#')) return { scene: usualScene, plan: [] }
  const fragment = url.slice(url.indexOf('#') + 1)
  if (!fragment.endsWith(linkEnd)) {
    throw new Error(`This link is incomplete. Copy it again, up to and including “${linkEnd}”.`)
  }
  const query = new URLSearchParams(fragment), time = query.get('t')
  // URLSearchParams would keep a broken escape as text.
  if (/%(?![0-9a-f]{2})/i.test(fragment) || time !== null && !/^\d+(\.\d+)?$/.test(time)) {
    throw new Error('This link is damaged. Copy it again.')
  }
  return {
    scene: query.get('scene') ?? usualScene,
    plan: (query.get('plan') ?? '').split('\n').filter(Boolean),
    moment: time === null ? undefined : Math.round(Math.min(+time, 3600) * second),
    without: query.has('without'),
  }
}

/** Returns the fragment, with its "#". It has no quotes, so it can be quoted in a shell. */
export function writeAddress(a: Address): string {
  const query = new URLSearchParams({ scene: a.scene })
  if (a.without) query.set('without', 'protection')
  if (a.plan.length) query.set('plan', a.plan.join('\n'))
  if (a.moment !== undefined) query.set('t', seconds(a.moment, 6))
  return `#${query}${linkEnd}`
}

/** Returns the absolute URL. */
export function wholeAddress(a: Address): string {
  return new URL(writeAddress(a), location.href).href
}

export function typedLine(at: number, terminal: string, text: string): string {
  return `${seconds(at, 6)}s type ${terminal} ${text}`
}

/** Returns the plan without the input after a time. */
export function planUpTo(plan: string[], time: number): string[] {
  return plan.filter((line) => !(Math.round(parseFloat(line) * second) > time))
}

/** Returns the value that a plan sets for a field. */
export function setting(plan: string[], field: string): string | undefined {
  return plan.findLast((line) => line.startsWith(`set ${field} `))?.split(' ')[2]
}
