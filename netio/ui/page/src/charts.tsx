// The cluster's charts: all members side by side, or all series of one member.
import { useEffect } from 'preact/hooks';
import { type Activity, type Recorded, recordOf } from './activity';
import { duration } from './bytes';
import { choose, chosen } from './clusterplace';
import { hexID, type Member, type Status } from './health';
import { Card, Command, Omitted } from './parts';
import { type Line, type Mark, Plot } from './plot';
import { quantities as q, type Quantity } from './quantities';
import { interval, type Sample, samplesOf } from './samples';
import { describe } from './timeline';

/** format is the quantity whose unit the lines have. */
interface Chart { title: string; format: Quantity; lines: Line[] }
interface Source { id: string; name: string; recorded: Recorded }

const titleOf = (of: Quantity) => of.name + (of.meaning ? ` (${of.meaning})` : '');
const known = (l: Line) => l.samples.some((s) => s.value !== null);

/** The charts of one member, with a line for each quantity. */
const ofOne: [string, Quantity[]][] = [
  ['Load', [q.writes, q.reads, q.events]],
  ['Write and fsync latency', [q.p50, q.p99, q.sync]],
  ['Memory', [q.memory, q.resident, q.memoryLimit]],
  ['Disk usage', [q.files, q.data]],
  ['Clients, watchers and leases', [q.clients, q.watchers, q.leases]],
  [titleOf(q.cpu), [q.cpu]],
];

/** The charts of all members, with a line for each member. */
const ofAll: Quantity[] =
  [q.writes, q.reads, q.p99, q.sync, q.cpu, q.memory, q.data, q.free, q.clients, q.watchers];

const chartsOfOne = ({ recorded }: Source): Chart[] => ofOne.map(([title, shown]) => ({
  title, format: shown[0],
  lines: shown.map((of) => ({ name: of.name, samples: samplesOf(recorded, of) }))
    .filter((l, i) => known(l) || shown[i].spans), // an idle member has no latency
}));

const chartsOfAll = (sources: Source[]): Chart[] => ofAll.map((of) => ({
  title: titleOf(of), format: of,
  lines: sources.map(({ name, recorded }) => ({ name, samples: samplesOf(recorded, of) })),
}));

/** Draws the last seconds before end, or less if no sample is that old. */
function Charts({ charts, end, seconds, marks = [] }: {
  charts: Chart[]; end: number; seconds: number; marks?: Mark[];
}) {
  const oldest = Math.min(end - 60, ...charts.flatMap((c) => c.lines)
    .map((l) => l.samples[0]?.to ?? end));
  const start = Math.max(end - seconds, oldest);
  return (
    <div class="plots">{charts.map(({ title, lines, format: { show, spans, least } }) => (
      <Plot key={title} {...{ title, lines, show, spans, least, start, end, marks }} />))}
    </div>
  );
}

/** The time ranges in minutes, and their labels. */
const ranges = [['5', '5 min'], ['15', '15 min'], ['', '1 h']];

/** Buttons that set a parameter of the URL. */
function Choice({ label, parameter, value, options }: {
  label: string; parameter: 'minutes' | 'member'; value: string; options: string[][];
}) {
  return (
    <div class="choice" role="group" aria-label={label}>{options.map(([option, text]) => (
      <button type="button" key={option} aria-pressed={option === value}
        onClick={() => choose(parameter, option)}>{text}</button>))}
    </div>
  );
}

/** The last hour, by the clock of the serving member, me. activity is its response. */
export function Hour({ activity, members, me }: {
  activity: Activity; members: Member[]; me: string;
}) {
  const all = members.filter((m) => m.name).map((m): Source => (
    { id: hexID(m.ID), name: m.name!, recorded: recordOf(activity, m.ID, me) ?? {} }));
  if (all.length === 0 || !activity.unix_ms) return null;
  const one = all.length === 1 ? all[0] : all.find((m) => m.id === chosen('member'));
  const minutes = ranges.find(([m]) => m === chosen('minutes'))?.[0] ?? '';
  const missing = (one ? [one] : all).filter((m) => !m.recorded.unix_ms);
  const marks = (activity.timeline ?? []).map((e): Mark => (
    { time: Number(e.unix_ms) / 1000, text: describe(e), problem: e.problem ?? false }));
  const choices = (
    <div class="row choices">
      {all.length > 1 && <Choice label="Metrics for" parameter="member" value={one?.id ?? ''}
        options={[['', 'All members'], ...all.map((m) => [m.id, m.name])]} />}
      <Choice label="Time range" parameter="minutes" value={minutes} options={ranges} />
    </div>
  );
  return (
    <Card title="Metrics" kind="metrics" wide extra={choices}>
      {missing.length > 0 && <Omitted>
        No metrics from {missing.map((m) => m.name).join(', ')}: no response.
      </Omitted>}
      <Omitted>
        Rates and CPU are averages over {interval} s, so a shorter burst appears lower. A line begins
        at its member's start.
      </Omitted>
      {!(one && missing.length > 0) && <Charts charts={one ? chartsOfOne(one) : chartsOfAll(all)}
        marks={marks} end={Number(activity.unix_ms.at(-1)) / 1000}
        seconds={60 * Number(minutes || 60)} />}
      <Command line="detcdctl top --cluster" />
    </Card>
  );
}

/** The web UI's own samples of the last hour, for servers that record none. */
const points: { at: number; revision: number; stored: number }[] = [];

export function SinceOpened({ status }: { status: Status }) {
  useEffect(() => {
    const at = Date.now() / 1000;
    if (at - (points.at(-1)?.at ?? 0) < 2) return;
    const revision = Number(status.header.revision ?? 0);
    points.push({ at, revision, stored: Number(status.dbSizeInUse ?? 0) });
    while (points[0].at < at - 3600) points.shift();
  }, [status]);
  if (points.length < 3) return null;
  // The page takes no samples while it is hidden, or shows another view.
  const samples = (value: (i: number) => number) => points.slice(1).map((p, i): Sample => (
    { from: points[i].at, to: p.at, value: p.at - points[i].at > interval ? null : value(i + 1) }));
  const revisions = samples((i) =>
    Math.max(0, points[i].revision - points[i - 1].revision) / (points[i].at - points[i - 1].at));
  const end = points.at(-1)!.at;
  return (
    <Card title="Metrics (since page load)" kind="metrics" wide
      extra={<span class="dim">last {duration(end - points[0].at)}</span>}>
      <Charts end={end} seconds={3600} charts={[
        { title: 'Revisions/s', format: q.writes, lines: [{ name: 'cluster', samples: revisions }] },
        { title: titleOf(q.data), format: q.data,
          lines: [{ name: 'in use', samples: samples((i) => points[i].stored) }] },
      ]} />
    </Card>
  );
}
