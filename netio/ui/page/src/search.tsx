// The results of a search for keys.
import { find } from './api';
import { type Bytes, count, encode, operands, plural, readable } from './bytes';
import { usePages } from './paging';
import { Command, Omitted, Trouble } from './parts';
import { keysFrom } from './rights';
import { link, place, useParam } from './state';

interface Page {
  hits: { key: Bytes; deleted?: boolean }[]; more: boolean; next: Bytes;
  /** The number of keys scanned. Unset if the server can only search by prefix. */
  scanned?: number;
}

const hitsPerPage = 100;
const searchMsPerPage = 3000;

/** Searches until it has a full page of hits, or reaches its time limit. */
async function search(
  pattern: string, deleted: boolean, from: Bytes, stop: AbortSignal,
): Promise<Page> {
  const page = { hits: [] as Page['hits'], more: true, next: from, scanned: 0 };
  const deadline = Date.now() + searchMsPerPage;
  while (page.more && page.hits.length < hitsPerPage && Date.now() < deadline) {
    const limit = hitsPerPage - page.hits.length;
    const found = await find({ pattern, ignore_case: true, deleted, from: page.next, limit }, stop);
    if (!found) return searchByPrefix(encode(pattern), from, stop);
    page.hits.push(...found.keys);
    page.scanned += found.searched;
    page.more = found.next !== null;
    page.next = found.next ?? '';
  }
  return page;
}

async function searchByPrefix(prefix: Bytes, from: Bytes, stop: AbortSignal): Promise<Page> {
  const { keys, more } = await keysFrom(prefix, from || prefix, hitsPerPage, stop);
  return { hits: keys.map((key) => ({ key })), more, next: keys.at(-1) + '\0' };
}

export function Matches({ pattern }: { pattern: string }) {
  const [deleted, setDeleted] = useParam('deleted');
  const { pages, error, busy, more } = usePages<Page>(
    (previous, stop) => search(pattern, deleted !== '', previous?.next ?? '', stop), [deleted]);
  const hits = pages.flatMap((p) => p.hits);
  const scanned = pages.reduce((sum, p) => sum + (p.scanned ?? 0), 0);
  const byPrefix = pages.some((p) => p.scanned === undefined);
  const command = byPrefix ? 'get --prefix --keys-only' : `find -i${deleted ? ' --deleted' : ''}`;
  return (
    <>
      {!byPrefix && <label class="check">
        <input type="checkbox" checked={deleted !== ''}
          onChange={(e) => setDeleted(e.currentTarget.checked ? 'yes' : '')} />
        {' '}Include deleted keys
      </label>}
      <Trouble error={error} />
      <p class="dim" role="status">
        {busy ? 'Searching…' : pages.length > 0 && <>
          {hits.length === 0 ? 'No matches' : `${count(hits.length)} found`}{more && ' so far'}
          {byPrefix ? ' (prefix search only).' : ` (${plural(scanned, 'key')} scanned).`}
        </>}
      </p>
      {hits.length > 0 && <ul class="tree found">{hits.map((h) => (
        <li key={h.key}>
          <a class={'line key' + (place.value.at.key === h.key ? ' on' : '')}
            title={readable(h.key)}
            href={link('keys', { find: place.value.at.find, deleted, key: h.key })}>
            {h.deleted ? <del>{readable(h.key)}</del> : readable(h.key)}
          </a>
        </li>
      ))}</ul>}
      {more && <Omitted more={more} busy={busy} label="Continue search">More keys remain.</Omitted>}
      <Command line={`detcdctl ${command} ${operands(encode(pattern))}`} />
    </>
  );
}
