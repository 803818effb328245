// The earlier versions of a key, and their authors.
import { Failure, type KeyValue, noLease, own, range } from './api';
import { ago, type Bytes, fromBase64, operands, size, toBase64 } from './bytes';
import { clock } from './clock';
import { Difference } from './difference';
import { type Paged } from './paging';
import { Command, Omitted, Trouble, useAsked } from './parts';
import { useParam } from './state';
import { atVoter } from './voter';

export interface Author { user?: string; address?: string; unix_ms?: string }
/** A key at a revision that changed it. */
export interface Version {
  mod: number; version: number; deleted: boolean; value: Bytes; lease: string; author?: Author;
}
interface RawVersion {
  mod_revision?: string; version?: string; deleted?: boolean; value?: string; lease?: string;
  author?: Author;
}
/** A page of versions, the newest first. Only a complete history has authors and deletions. */
export interface Past { versions: Version[]; more: boolean; complete: boolean }

const versionsPerPage = 20;
/** A page of large values ends earlier. */
const bytesPerPage = 4 << 20;

/** Calls History. It returns null without a quorum, at a learner, and at etcd. */
export async function historyOf(
  key: Bytes, options: { before: number; limit: number; without_values?: boolean },
  stop?: AbortSignal,
): Promise<Past | null> {
  const question = { ...options, key: toBase64(key), before: String(options.before) };
  const found = await atVoter(
    (stop) => own<{ versions?: RawVersion[]; more?: boolean }>('history', question, stop), stop);
  const versions = (found?.versions ?? []).map((v): Version => ({
    mod: Number(v.mod_revision ?? 0), version: Number(v.version ?? 0), deleted: v.deleted ?? false,
    value: fromBase64(v.value), lease: v.lease ?? noLease, author: v.author,
  }));
  return found && { versions, more: found.more ?? false, complete: true };
}

/** A key at a revision: undefined if it did not exist, and null if that is compacted. */
async function keyAt(key: Bytes, revision: number, stop: AbortSignal) {
  try {
    return (await range(key, { revision }, stop)).keys.at(0);
  } catch (e) {
    if (e instanceof Failure && e.compacted) return null;
    throw e;
  }
}

/** The page of versions after previous, or the first page. now is the current version. */
export async function past(
  key: Bytes, now: KeyValue | null, previous: Past | undefined, stop: AbortSignal,
): Promise<Past> {
  const before = previous?.versions.at(-1)?.mod ?? 0;
  const versions: Version[] = [];
  const oldest = () => versions.at(-1)?.mod ?? before;
  const full = () => versions.length >= versionsPerPage ||
    versions.reduce((sum, v) => sum + v.value.length, 0) >= bytesPerPage;
  for (;;) { // a response may hold only one large value
    const limit = versionsPerPage - versions.length;
    const found = await historyOf(key, { before: oldest(), limit }, stop);
    if (!found) break;
    versions.push(...found.versions);
    if (!found.more || full()) return { ...found, versions };
  }
  // Any member can read the key as it was before each change, back to its creation.
  let kv = oldest() ? await keyAt(key, oldest() - 1, stop) : now;
  while (kv && !full()) {
    versions.push({ ...kv, deleted: false });
    kv = kv.version > 1 ? await keyAt(key, kv.mod - 1, stop) : null;
  }
  return { versions, more: Boolean(kv), complete: false };
}

export function By({ author }: { author?: Author }) {
  if (!author) return <span class="dim">unknown author</span>;
  const ms = Number(author.unix_ms ?? 0);
  return (
    <>
      {ms > 0 && <time dateTime={new Date(ms).toISOString()} title={clock(ms)}>{ago(ms)}</time>}
      {author.user && <> by <strong>{author.user}</strong></>}
      {author.address && <span class="dim"> from {author.address}</span>}
    </>
  );
}

export function History({ name, current, history, restore }: {
  name: Bytes; current?: number; history: Paged<Past>; restore?: (v: Version) => void;
}) {
  const [param, setParam] = useParam('revisions');
  const open = param.split('-').filter(Boolean).map(Number);
  const toggle = (mod: number) => setParam(
    (open.includes(mod) ? open.filter((m) => m !== mod) : [...open, mod]).join('-'));
  const all = history.pages.flatMap((p) => p.versions);
  const complete = history.pages.every((p) => p.complete);
  const authors = all.some((v) => v.author);
  if (all.length === 0 && complete && !history.error) return null;
  return (
    <section aria-label="History">
      <h3>History</h3>
      <ol class="versions">{all.map((v, i) => (
        <li key={v.mod} tabIndex={-1}>
          <div class="row">
            <button type="button" class="quiet turn-button" aria-expanded={open.includes(v.mod)}
              onClick={() => toggle(v.mod)}>
              <span class="turn" aria-hidden="true">{open.includes(v.mod) ? '▾' : '▸'}</span>
              {' '}Revision {v.mod}
            </button>
            {v.deleted && <span class="badge bad">deleted</span>}
            {v.version === 1 && <span class="badge">created</span>}
            {v.mod === current && <span class="badge accent">current</span>}
            {!v.deleted && <span class="dim">{size(v.value.length)}</span>}
            {authors && <span><By author={v.author} /></span>}
            {restore && v.mod !== current && !v.deleted &&
              <button type="button" class="end" onClick={() => restore(v)}>Restore…</button>}
          </div>
          {open.includes(v.mod) && <ChangeAt name={name} mod={v.mod}
            before={v.version === 1 ? '' : all[i + 1]?.value} after={v.value} />}
        </li>
      ))}</ol>
      <Trouble error={history.error} />
      {history.more
        ? <Omitted more={history.more} busy={history.busy} label="Load older versions" />
        : all.length > 0 && all.at(-1)!.version !== 1 &&
          <Omitted>Older versions were compacted.</Omitted>}
      {!complete && <Omitted>
        Authors, and versions before the key's last deletion, need a detcd voter with quorum.
      </Omitted>}
      <Command line={`detcdctl ${complete ? 'blame' : 'history --values'} ${operands(name)}`} />
    </section>
  );
}

/** The diff of the change at revision mod. It fetches the values that the caller lacks. */
export function ChangeAt({ name, mod, before, after }: {
  name: Bytes; mod: number; before?: Bytes; after?: Bytes;
}) {
  const { data, error } = useAsked(async (stop) => {
    const valueAt = async (revision: number) => {
      const kv = await keyAt(name, revision, stop);
      return kv === null ? null : kv?.value ?? '';
    };
    return { before: before ?? await valueAt(mod - 1), after: after ?? await valueAt(mod) };
  }, [mod]);
  if (!data) return <Trouble error={error} />;
  if (data.after === null) return <Omitted>This revision has been compacted.</Omitted>;
  return (
    <>
      {data.before === null && <Omitted>No diff: the previous version was compacted.</Omitted>}
      {(data.before !== null || data.after !== '') &&
        <Difference name={name} before={data.before} after={data.after} />}
    </>
  );
}
