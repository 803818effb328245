// Space usage: a treemap of the size under each prefix.
import { useEffect, useRef, useState } from 'preact/hooks';
import { hierarchy, treemap, treemapSquarify } from 'd3-hierarchy';
import { own } from './api';
import { type Bytes, count, duration, fromBase64, operands, plural, readable, size } from './bytes';
import { Card, Command, KeyLink, Omitted, Table, Trouble, useAsked } from './parts';
import { go, link, place } from './state';

interface Amount { keys?: string; live_bytes?: string; history_bytes?: string; recent_writes?: string }
interface Usage {
  revision?: string; total?: Amount; parts?: { prefix?: string; amount?: Amount }[]; parts_in_all?: string;
  largest?: { key?: string; bytes?: string }[]; recent_seconds?: string;
}
interface Part { prefix: Bytes; keys: number; live: number; history: number; writes: number }

const part = (prefix: Bytes, a: Amount = {}): Part => ({
  prefix, keys: Number(a.keys ?? 0), live: Number(a.live_bytes ?? 0), history: Number(a.history_bytes ?? 0), writes: Number(a.recent_writes ?? 0),
});
const all = (p: Part) => p.live + p.history;

const maxParts = 200;

/** Measures a prefix, and descends while it has only one folder. */
async function measure(prefix: Bytes, stop: AbortSignal): Promise<[Bytes, Usage] | null> {
  for (let depth = 0; ; depth++) {
    const usage = await own<Usage>('usage', { prefix: btoa(prefix), parts: maxParts }, stop);
    if (!usage) return null;
    // A leading slash is not a folder: its contents appear beside the other parts.
    const slash = prefix === '' && usage.parts?.find((p) => fromBase64(p.prefix) === '/');
    const inner = slash && await own<Usage>('usage', { prefix: btoa('/'), parts: maxParts }, stop);
    if (inner) {
      usage.parts = [...usage.parts!.filter((p) => p !== slash), ...inner.parts ?? []];
      usage.parts_in_all = String(Number(usage.parts_in_all) - 1 + Number(inner.parts_in_all ?? 0));
    }
    const only = usage.parts?.length === 1 ? fromBase64(usage.parts[0].prefix) : '';
    if (!only.endsWith('/') || only === prefix || depth === 5) return [prefix, usage];
    prefix = only;
  }
}

const listedAtFirst = 15;

export function Space() {
  const asked = place.value.at.in ?? '';
  const { data: found, error, again } = useAsked((stop) => measure(asked, stop), [asked]);
  const [prefix, data] = found ?? [asked, null];
  const showAll = () => go(link('space', { in: asked, parts: 'all' }));
  if (!data) return <><h1>Storage</h1><Trouble error={error} />{!error && <p class="dim">Loading…</p>}</>;
  const total = part(prefix, data.total);
  const parts = (data.parts ?? []).map((p) => part(fromBase64(p.prefix), p.amount)).sort((a, b) => all(b) - all(a))
    .slice(0, maxParts); // beyond that, two merged lists may lack larger parts
  const inAll = Number(data.parts_in_all ?? parts.length);
  const listed = place.value.at.parts === 'all' ? parts : parts.slice(0, listedAtFirst);
  const shown = listed.reduce((sum, p) => sum + all(p), 0);
  const recent = Number(data.recent_seconds ?? 0);
  return (
    <>
      <h1>Storage</h1>
      <Card title="Storage usage" wide extra={<button type="button" class="quiet" onClick={again}>Refresh</button>}>
        <nav class="crumbs" aria-label="Prefix"><a href={link('space')}>all keys</a>{crumbs(prefix).map((c) => <span key={c}> › <a class="key" href={link('space', { in: c })}>{readable(c.replace(/^.+\/(?=[^/]*\/$)/, ''))}</a></span>)}</nav>
        <p><strong>{size(all(total))}</strong> in {count(total.keys)} keys: {size(total.live)} live data, {size(total.history)} history.
          <span class="dim"> Sizes include key names and overhead.</span></p>
        <Map_ parts={listed} rest={Math.max(0, all(total) - shown)} />
        <Command line={`detcdctl du ${prefix ? operands(prefix) : ''}`.trim()} />
      </Card>
      <div class="columns">
        <Card title="By prefix">
          <Table label="By prefix" rows={listed} id={(p) => p.prefix} columns={[
            { head: 'Prefix', by: (p) => p.prefix, cell: (p) => <Deeper part={p} within={prefix} /> },
            { head: 'Bytes', number: true, by: all, cell: (p) => size(all(p)) },
            { head: 'History', number: true, by: (p) => p.history, cell: (p) => size(p.history) },
            { head: 'Keys', number: true, by: (p) => p.keys, cell: (p) => count(p.keys) },
            { head: recent ? `Writes in ${duration(recent)}` : 'Writes', number: true, by: (p) => p.writes, cell: (p) => count(p.writes) },
          ]} />
          <p data-test="total">
            Total: {size(all(total))}, of which {size(total.history)} history, in
            {' '}{plural(total.keys, 'key')}, with {plural(total.writes, 'write')}.
          </p>
          <Omitted shown={listed.length} of={inAll} what="prefixes and keys"
            more={listed.length < parts.length ? showAll : undefined}>
            The others are smaller.
          </Omitted>
        </Card>
        <Card title="Largest keys">
          <Table label="Largest keys" rows={data.largest ?? []} id={(k) => k.key ?? ''} columns={[
            { head: 'Key', cell: (k) => <KeyLink name={fromBase64(k.key)} /> }, { head: 'Size with history', number: true, cell: (k) => size(Number(k.bytes ?? 0)) }]} />
          <Omitted shown={data.largest?.length} of={total.keys} what="keys" />
        </Card>
      </div>
    </>
  );
}

const crumbs = (prefix: Bytes): Bytes[] => [...prefix].flatMap((c, i) => (c === '/' && i > 0 ? [prefix.slice(0, i + 1)] : []));
const isFolder = (p: Part) => p.prefix.endsWith('/');
const target = (p: Part) => (isFolder(p) ? link('space', { in: p.prefix }) : link('keys', { key: p.prefix }));

function Deeper({ part: p, within }: { part: Part; within: Bytes }) {
  return <a class="key" href={target(p)} title={readable(p.prefix)}>{readable(p.prefix.slice(within.length)) || readable(p.prefix)}</a>;
}

const height = 380;

function Map_({ parts, rest }: { parts: Part[]; rest: number }) {
  const box = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  useEffect(() => {
    const see = new ResizeObserver(() => setWidth(box.current?.clientWidth ?? 0));
    see.observe(box.current!);
    return () => see.disconnect();
  }, []);
  type Node = { part: Part | null; bytes: number; children?: Node[] };
  const fields: Node[] = parts.filter((p) => all(p) > 0).map((p) => ({ part: p, bytes: all(p) }));
  if (rest > 0) fields.push({ part: null, bytes: rest });
  const root = hierarchy<Node>({ part: null, bytes: 0, children: fields }).sum((n) => (n.children ? 0 : n.bytes)).sort((a, b) => b.value! - a.value!);
  const leaves = width && fields.length ? treemap<Node>().tile(treemapSquarify).size([width, height]).paddingInner(2).round(true)(root).leaves() : [];
  return (
    <div class="map" ref={box} style={{ height: height + 'px' }} role="group" aria-label="Treemap of usage by prefix; the table below has the same data">
      {leaves.map((l, i) => {
        const p = l.data.part;
        const [w, h] = [l.x1 - l.x0, l.y1 - l.y0];
        const style = { left: l.x0 + 'px', top: l.y0 + 'px', width: w + 'px', height: h + 'px' };
        const name = p ? readable(p.prefix.replace(/^.+\/(?=[^/]+\/?$)/, '')) : 'others';
        const text = w > 46 && h > 20 ? <><span>{name}</span>{h > 38 && <small>{size(l.data.bytes)}</small>}</> : null;
        if (!p) return <div key="rest" class="field rest" style={style} title={`others: ${size(l.data.bytes)}`}>{text}</div>;
        return <a key={p.prefix} class={`field hue-${i % 6}`} style={style} href={target(p)} title={`${readable(p.prefix)}: ${size(all(p))}, ${count(p.keys)} keys`} aria-label={`${readable(p.prefix)}, ${size(all(p))}`}>{text}</a>;
      })}
    </div>
  );
}
