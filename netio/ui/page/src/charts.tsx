// The cluster's charts: all members side by side, or all series of one member.
import { useEffect, useState } from 'preact/hooks';
import { type Activity, numbers, type Recorded } from './activity';
import { count, duration, ms, rate, size } from './bytes';
import { type Member, type Status } from './health';
import { Card, Command } from './parts';
import { type Line, type Mark, Plot } from './plot';
import { describe } from './timeline';

const few = (n: number) => (n >= 10 ? count(Math.round(n)) : String(Number(n.toFixed(n < 1 ? 2 : 1))));

interface Chart { title: string; show: (n: number) => string; least?: number }
interface Drawn { times: number[]; plots: (Chart & { lines: Line[] })[] }

/** The charts of one member: the series in each, and their labels. */
const ofOne: (Chart & { lines: Record<string, string> })[] = [
  { title: 'Latency', show: ms, lines: { write_p50_ms: 'write p50', write_p99_ms: 'write p99', sync_p99_ms: 'fsync p99' } },
  { title: 'Request rate', show: rate, least: 1, lines: { puts: 'puts', deletes: 'deletes', ranges: 'reads', events: 'watch events' } },
  { title: 'Memory', show: size,
    lines: { resident_bytes: 'RSS', memory_bytes: 'live', memory_limit_bytes: 'limit' } },
  { title: 'Disk usage', show: size, lines: { disk_bytes: 'on disk', data_bytes: 'database size' } },
  { title: 'Clients, watchers and leases', show: few, least: 4, lines: { clients: 'clients', watchers: 'watchers', leases: 'leases' } },
  { title: 'CPU usage (cores)', show: few, least: 0.5, lines: { processors: 'in use' } },
];

/** The charts of all members: one series each, with a line for each member. */
const ofAll: (Chart & { series: string })[] = [
  { title: 'Write latency (p99)', series: 'write_p99_ms', show: ms, least: 1 },
  { title: 'fsync latency (p99)', series: 'sync_p99_ms', show: ms, least: 1 },
  { title: 'Put requests', series: 'puts', show: rate, least: 1 },
  { title: 'Read requests', series: 'ranges', show: rate, least: 1 },
  { title: 'CPU usage (cores)', series: 'processors', show: few, least: 0.5 },
  { title: 'Memory (RSS)', series: 'resident_bytes', show: size },
  { title: 'Database size', series: 'data_bytes', show: size },
  { title: 'Free disk space', series: 'disk_free_bytes', show: size },
  { title: 'Clients', series: 'clients', show: few, least: 4 },
  { title: 'Watchers', series: 'watchers', show: few, least: 4 },
];

const timesOf = (r: Recorded) => (r.unix_ms ?? []).map((t) => Number(t) / 1000);
const known = (l: Line) => l.values.some((v) => v !== null);

function drawOne(r: Recorded): Drawn {
  const plots = ofOne.map((chart) => ({
    ...chart,
    lines: Object.entries(chart.lines)
      .map(([series, name]): Line => ({ name, values: numbers(r, series) })).filter(known),
  }));
  return { times: timesOf(r), plots: plots.filter((p) => p.lines.length > 0) };
}

/** Seconds between two points of a member. */
const interval = 10;

/**
 * Members sample at different times, with different clocks, but each one's last point is current.
 * So points are aligned by age, on the axis of the member with the most.
 */
function drawAll(all: { name: string; recorded: Recorded }[]): Drawn {
  const times = all.map((m) => timesOf(m.recorded)).reduce((a, b) => (b.length > a.length ? b : a));
  const matched = all.map(({ recorded }) => {
    const its = timesOf(recorded);
    const ahead = its.at(-1)! - times.at(-1)!;
    let i = 0;
    return times.map((t) => {
      const off = (at: number) => Math.abs(its[at] - ahead - t);
      while (off(i + 1) <= off(i)) i++;
      return off(i) <= interval ? i : -1;
    });
  });
  const plots = ofAll.map((chart) => ({
    ...chart,
    lines: all.map(({ name, recorded }, m): Line => {
      const values = numbers(recorded, chart.series);
      return { name, values: matched[m].map((i) => values[i] ?? null) };
    }),
  }));
  return { times, plots: plots.filter((p) => p.lines.some(known)) };
}

/** The time ranges, in minutes. */
const ranges = [5, 15, 60];

/** Keeps the points of the last minutes. */
function within({ times, plots }: Drawn, minutes: number): Drawn {
  const first = Math.max(0, times.findIndex((t) => t >= times.at(-1)! - minutes * 60));
  const cut = (l: Line): Line => ({ ...l, values: l.values.slice(first) });
  return { times: times.slice(first), plots: plots.map((p) => ({ ...p, lines: p.lines.map(cut) })) };
}

/** The last hour. activity is from the serving member, me. fetched adds the others. */
export function Hour({ activity, fetched, members, me }: {
  activity: Activity; fetched: Activity | null; members: Member[]; me: string;
}) {
  const [chosen, choose] = useState('');
  const [minutes, setMinutes] = useState(60);
  const all = members.filter((m) => m.name).map((m) => ({
    id: m.ID, name: m.name!,
    recorded: (m.ID === me ? fetched ?? activity : fetched?.others?.find((o) => o.member === m.ID)) ?? {},
  }));
  if (all.length === 0) return null;
  const one = all.length === 1 ? all[0] : all.find((m) => m.id === chosen);
  const missing = (one ? [one] : all).filter((m) => fetched && !m.recorded.unix_ms);
  const { times, plots } = within(one ? drawOne(one.recorded) : drawAll(all), minutes);
  const marks = (fetched?.timeline ?? []).map((e): Mark => (
    { time: Number(e.unix_ms) / 1000, text: describe(e), problem: e.problem ?? false }));
  const range = (
    <div class="choice" role="group" aria-label="Time range">
      {ranges.map((m) => (
        <button type="button" key={m} aria-pressed={m === minutes}
          onClick={() => setMinutes(m)}>{m === 60 ? '1 h' : `${m} min`}</button>))}
    </div>
  );
  const choice = all.length > 1 && (
    <div class="choice" role="group" aria-label="Metrics for">
      {[{ id: '', name: 'All members' }, ...all].map((m) => (
        <button type="button" key={m.id} aria-pressed={m.id === (one?.id ?? '')}
          onClick={() => choose(m.id)}>{m.name}</button>))}
    </div>
  );
  return (
    <Card title="Metrics" wide extra={<div class="row choices">{choice}{range}</div>}>
      {missing.length > 0 && <p class="note">
        No metrics from {missing.map((m) => m.name).join(', ')}: unreachable, or running an older version.
      </p>}
      {times.length === 1 && <p class="dim">Collecting the first samples…</p>}
      {times.length > 1 && <div class="plots">{plots.map((p) => (
        <Plot key={p.title} {...p} times={times} marks={marks} />))}
      </div>}
      <Command line="detcdctl top --cluster" />
    </Card>
  );
}

/** The web UI's own samples, for servers that record none. */
const points: { at: number; revision: number; stored: number }[] = [];

export function SinceOpened({ status }: { status: Status }) {
  useEffect(() => {
    const at = Date.now() / 1000;
    if (at - (points.at(-1)?.at ?? 0) < 2) return;
    const [revision, stored] = [Number(status.header.revision ?? 0), Number(status.dbSizeInUse ?? 0)];
    if (points.push({ at, revision, stored }) > 1800) points.shift();
  }, [status]);
  if (points.length < 3) return null;
  const times = points.slice(1).map((p) => p.at);
  const writes = points.slice(1).map((p, i) => Math.max(0, (p.revision - points[i].revision) / Math.max(0.1, p.at - points[i].at)));
  return (
    <Card title="Metrics (since page load)" wide extra={<span class="dim">{duration(times.at(-1)! - points[0].at)}</span>}>
      <div class="plots">
        <Plot title="Write throughput" times={times} lines={[{ name: 'revisions', values: writes }]}  show={rate} least={1} />
        <Plot title="Database size" times={times} lines={[{ name: 'in use', values: points.slice(1).map((p) => p.stored) }]} show={size} />
      </div>
    </Card>
  );
}
