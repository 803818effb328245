// What stands behind the # of the page's address. Package play reads the same.
import { second, seconds } from './film'

export interface Address {
  scene: string
  /** Lines of a plan: the seed, the number of members, and what was typed when. */
  plan: string[]
  /** Missing: the scene plays from its beginning. */
  moment?: number
  /** The recording of a build that lacks the scene's protection. */
  without?: boolean
}

export function readAddress(hash: string, usualScene: string): Address {
  const query = new URLSearchParams(hash.replace(/^#/, ''))
  const moment = Math.round(parseFloat(query.get('t') ?? '') * second)
  return {
    scene: query.get('scene') ?? usualScene,
    plan: (query.get('plan') ?? '').split('\n').filter(Boolean),
    moment: moment >= 0 ? Math.min(moment, 3600 * second) : undefined,
    without: query.has('without'),
  }
}

/** It has no quotes, so it can stand between them in a shell. */
export function writeAddress(a: Address): string {
  const query = new URLSearchParams({ scene: a.scene })
  if (a.without) query.set('without', 'protection')
  if (a.plan.length) query.set('plan', a.plan.join('\n'))
  if (a.moment !== undefined) query.set('t', seconds(a.moment, 6))
  return query.toString()
}

/** What another browser can open. */
export function wholeAddress(a: Address): string {
  return new URL('#' + writeAddress(a), location.href).href
}

export function typedLine(at: number, terminal: string, text: string): string {
  return `${seconds(at, 6)}s type ${terminal} ${text}`
}

/** The plan without what is typed after a time. */
export function planUpTo(plan: string[], time: number): string[] {
  return plan.filter((line) => !(Math.round(parseFloat(line) * second) > time))
}

/** What a plan sets a field to. */
export function setting(plan: string[], field: string): string | undefined {
  return plan.findLast((line) => line.startsWith(`set ${field} `))?.split(' ')[2]
}
