// Follows the changes to a range of keys, from the recent past on and across reconnections.
import { type Change, Failure, range, type Span, watch, type Watched } from './api';
import { type Bytes } from './bytes';
import { withMajority } from './health';

/** A change. Its values are unset if they are unknown or large, and are then fetched on demand. */
export interface Entry {
  kind: 'created' | 'updated' | 'deleted';
  id: number; key: Bytes; mod: number; bytes: number; before?: Bytes; after?: Bytes;
  /** When it arrived, if it was made while the watch was connected. */
  receivedMs?: number;
}
/** Revisions that were compacted before the watch could read them. */
export interface Gap { kind: 'gap'; id: number; from: number; to: number }

export interface Feed {
  /** The newest first. */
  items: (Entry | Gap)[];
  /** The number of changes received, including those that items no longer holds. */
  total: number;
  /** The first revision that is covered, or 0 until that is known. */
  since: number;
  /** The first revision that can still be watched, or 0 if the feed has met no compaction. */
  compacted: number;
  live: boolean;
  error: Error | null;
}

export const emptyFeed: Feed =
  { items: [], total: 0, since: 0, compacted: 0, live: false, error: null };

/** How far back a feed begins by default. */
export const recentRevisions = 500;
/** These two bound a feed's memory. */
export const maxItems = 5000;
const maxValueBytes = 16_384;
const retryMs = 1000;

function entryOf({ deleted, kv, before }: Change, id: number, live: boolean): Entry {
  const kind = deleted ? 'deleted' : kv.version === 1 ? 'created' : 'updated';
  const small = (value?: Bytes) => (value && value.length > maxValueBytes ? undefined : value);
  return {
    kind, id, key: kv.key, mod: kv.mod, bytes: kv.value.length, after: small(kv.value),
    before: kind === 'created' ? '' : small(before?.value),
    receivedMs: live ? Date.now() : undefined,
  };
}

/**
 * Reports the feed of a span until stop, from revision since on, or from the recent past if that is
 * 0. It retries after all errors but a denial, which it throws.
 */
export async function follow(
  span: Span, since: number, tell: (feed: Feed) => void, stop: AbortSignal,
) {
  let feed = { ...emptyFeed, since };
  const update = (change: Partial<Feed>) => {
    feed = { ...feed, ...change };
    if (!stop.aborted) tell(feed);
  };
  const prepend = (items: Feed['items']) => [...items, ...feed.items].slice(0, maxItems);
  let next = since; // the first revision that has not been received
  let connectedAt = 0; // the member's revision when the watch was created
  let ids = 0;
  let caughtUp = false; // a watch has begun without meeting a compaction

  const receive = ({ created, revision, changes }: Watched) => {
    if (created) connectedAt = revision;
    else next = Math.max(next, (changes.at(-1)?.kv.mod ?? revision) + 1);
    const entries = changes.map((c) => entryOf(c, ids++, c.kv.mod > connectedAt)).reverse();
    const total = feed.total + entries.length;
    update({ items: prepend(entries), total, live: true, error: null });
  };
  const skipTo = (compacted: number) => {
    // The compacted revision itself may have lost its deletions.
    if (caughtUp || feed.total > 0) {
      const gap: Gap = { kind: 'gap', id: ids++, from: next, to: compacted };
      update({ items: prepend([gap]), compacted });
    } else update({ since: compacted, compacted });
    next = compacted;
  };

  while (!stop.aborted) {
    try {
      if (next === 0) {
        const { revision } = await range(span.key, { countOnly: true }, stop);
        next = Math.max(1, revision - recentRevisions + 1);
        update({ since: next });
      }
      const compacted = await withMajority((ended) => watch(span, next, receive, ended), stop);
      if (compacted && compacted > next) {
        skipTo(compacted);
        continue;
      }
      if (compacted) skipTo(next + 1); // the server refuses even the compacted revision
    } catch (e) {
      if (e instanceof Failure && e.denied) throw e;
      update({ error: e instanceof Failure ? e : null }); // else the connection has broken
    }
    caughtUp ||= feed.live;
    update({ live: false });
    await new Promise((resolve) => setTimeout(resolve, retryMs));
  }
}
