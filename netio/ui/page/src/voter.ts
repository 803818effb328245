// Calls that only a voter with a quorum serves.
import { Failure } from './api';
import { withMajority } from './health';

/** Makes such calls. It returns null without a quorum, and at a learner. */
export async function atVoter<T>(
  ask: (stop: AbortSignal) => Promise<T>, stop?: AbortSignal,
): Promise<T | null> {
  try {
    return await withMajority(ask, stop);
  } catch (e) {
    if (e instanceof Failure && e.atLearner) return null;
    throw e;
  }
}
