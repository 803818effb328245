// Long lists arrive and render a page at a time. Omitted (parts.tsx) reports the rest.
import { useEffect, useRef, useState } from 'preact/hooks';

/** How many items of a loaded list to render, and a function that adds a page. */
export function useShown(pageSize: number): [shown: number, more: () => void] {
  const [pages, setPages] = useState(1);
  return [pages * pageSize, () => setPages((n) => n + 1)];
}

export interface Paged<P> {
  pages: P[]; error: Error | null; busy: boolean;
  /** Loads the next page, or retries. Undefined at the end of the list. */
  more?: () => void;
}

/**
 * Loads a list from the server, again from its start when deps change. ask gets the previous page,
 * and sets `more` on a page that has a successor. Only one request runs at a time.
 */
export function usePages<P extends { more: boolean }>(
  ask: (previous: P | undefined, stop: AbortSignal) => Promise<P>, deps: unknown[],
): Paged<P> {
  const [state, set] = useState<Paged<P>>({ pages: [], error: null, busy: true });
  const loadNext = useRef(() => {});
  useEffect(() => {
    const stop = new AbortController();
    let pages: P[] = [];
    let busy = false;
    loadNext.current = async () => {
      if (busy || pages.at(-1)?.more === false) return;
      busy = true;
      set({ pages, error: null, busy });
      let error: Error | null = null;
      try {
        pages = [...pages, await ask(pages.at(-1), stop.signal)];
      } catch (e) { error = e as Error; }
      busy = false;
      if (!stop.signal.aborted) set({ pages, error, busy });
    };
    loadNext.current();
    return () => stop.abort();
  }, deps);
  const continues = state.pages.at(-1)?.more ?? state.error !== null;
  return { ...state, more: continues ? () => loadNext.current() : undefined };
}

/** A browser has six connections to a server. The probes of health.ts need two of them. */
const concurrentRequests = 3;

/** Makes a request for each item, a few at a time. The results are in the items' order. */
export async function askEach<T, R>(items: T[], ask: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  for (let i = 0; i < items.length; i += concurrentRequests) {
    results.push(...await Promise.all(items.slice(i, i + concurrentRequests).map(ask)));
  }
  return results;
}
