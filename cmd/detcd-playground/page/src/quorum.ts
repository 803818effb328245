// Whether the cluster can commit writes, judged by its processes and links.
import { isCut, type Member } from './film'

type Named = [name: string, member: Member]

/** Returns the running voters that exchange messages with a majority, and so could lead. */
function electable(voters: Named[]): Member[] {
  const up = voters.filter(([, m]) => m.process === 'up')
  const linked = ([a, from]: Named) => up.filter(([b, to]) => !isCut(from, b) && !isCut(to, a))
  return up.filter((voter) => linked(voter).length > voters.length / 2).map(([, m]) => m)
}

/** Returns why no write can commit, or '' if that is not certain. */
export function quorumNote(members: Map<string, Member>): string {
  const voters = [...members].filter(([, m]) => m.role !== 'learner')
  // A member that never ran may be a voter or a learner, so the note must hold for both.
  const known = voters.filter(([, m]) => m.role || m.disk?.includes('wiped'))
  const cases = [electable(voters), electable(known)]
  if (cases.every((all) => !all.length)) return 'Quorum is lost, so no write can commit.'
  if (cases.some((all) => !all.length || all.some((m) => m.role === 'leader'))) return ''
  const cutOff = voters.some(([, m]) => m.process === 'up' && m.role === 'leader')
  const cause = cutOff ? 'The leader has no quorum' : 'There is no leader'
  return `${cause}, so writes wait for an election.`
}
