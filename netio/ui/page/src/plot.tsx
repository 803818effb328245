// A time series chart. uPlot provides the axes. The lines are drawn here, as they share no times.
import { useEffect, useRef, useState } from 'preact/hooks';
import { signal } from '@preact/signals';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import { timeOfDay } from './clock';
import { Omitted } from './parts';
import { interval, runsOf, type Sample, sampleAt } from './samples';

export interface Line { name: string; samples: Sample[] }
/** An event, at a time in Unix seconds. */
export interface Mark { time: number; text: string; problem: boolean }

/** start and end are Unix seconds, and end is the present. The rest is as in a Quantity. */
interface Props {
  title: string; start: number; end: number; lines: Line[]; marks: Mark[];
  show: (n: number) => string; spans?: boolean; least?: number;
}

const dark = matchMedia('(prefers-color-scheme: dark)');
const scheme = signal(dark.matches);
dark.addEventListener('change', () => { scheme.value = dark.matches; });

/** The time at which all charts have their cursor, or null for the present. */
const cursor = signal<number | null>(null);

/** The number of --line-N colors in the style sheet. */
const colors = 7;
const height = 150;
/** How close the cursor must come to a mark, in CSS pixels. */
const markReach = 6;
/** How many events the cursor lists. */
const maxNear = 5;
/** The steps of the value axis. Others, such as 2.5, would need more digits than labels have. */
const roundSteps = Array.from({ length: 18 }, (_, i) => [1, 2, 5].map((n) => n * 10 ** i / 100))
  .flat();

const colorOf = (u: uPlot, name: string) => getComputedStyle(u.root).getPropertyValue(name).trim();

function drawVertical(u: uPlot, time: number, color: string, dash: number[]) {
  const { ctx, bbox } = u;
  const x = Math.round(u.valToPos(time, 'x', true));
  ctx.lineWidth = devicePixelRatio;
  ctx.strokeStyle = color;
  ctx.setLineDash(dash.map((length) => length * devicePixelRatio));
  ctx.beginPath();
  ctx.moveTo(x, bbox.top);
  ctx.lineTo(x, bbox.top + bbox.height);
  ctx.stroke();
}

/** A value that spans an interval is a step over it. A lone sample also gets a dot. */
function drawLine(u: uPlot, line: Line, spans: boolean, color: string) {
  const { ctx } = u;
  const x = (time: number) => u.valToPos(time, 'x', true);
  const y = (s: Sample) => u.valToPos(s.value!, 'y', true);
  ctx.lineWidth = 1.75 * devicePixelRatio;
  ctx.lineJoin = 'round';
  ctx.strokeStyle = color;
  ctx.fillStyle = color;
  ctx.setLineDash([]);
  for (const run of runsOf(line.samples)) {
    ctx.beginPath();
    run.forEach((s, i) => {
      if (spans) ctx.lineTo(x(run[i - 1]?.to ?? s.from), y(s));
      ctx.lineTo(x(s.to), y(s));
    });
    ctx.stroke();
    if (run.length > 1) continue;
    const [s] = run;
    ctx.beginPath();
    ctx.arc(x(spans ? (s.from + s.to) / 2 : s.to), y(s), 3 * devicePixelRatio, 0, 2 * Math.PI);
    ctx.fill();
  }
}

function draw(u: uPlot, { lines, marks, spans = false }: Props) {
  const { ctx, bbox } = u;
  ctx.save();
  ctx.beginPath();
  ctx.rect(bbox.left, 0, bbox.width + 4 * devicePixelRatio, ctx.canvas.height); // with the last dot
  ctx.clip();
  const [bad, dim] = [colorOf(u, '--bad'), colorOf(u, '--dim')];
  // Problems come last, so that they stay visible.
  for (const m of marks.toSorted((a, b) => Number(a.problem) - Number(b.problem))) {
    drawVertical(u, m.time, m.problem ? bad : dim, [3, 3]);
  }
  lines.forEach((line, i) => drawLine(u, line, spans, colorOf(u, `--line-${i % colors + 1}`)));
  if (cursor.peek() !== null) drawVertical(u, cursor.peek()!, dim, []);
  ctx.restore();
}

/** Creates a chart in box. It draws whatever props has at that time. */
function create(box: HTMLElement, props: () => Props): uPlot {
  const axis = {
    stroke: (u: uPlot) => colorOf(u, '--dim'), ticks: { show: false },
    grid: { stroke: (u: uPlot) => colorOf(u, '--line'), width: 1 },
    font: '11px system-ui, sans-serif',
  };
  const top = () => {
    const { lines, start, least = 1 } = props();
    const shown = lines.flatMap((l) => l.samples.filter((s) => s.to >= start));
    return 1.15 * Math.max(least, ...shown.map((s) => s.value ?? 0));
  };
  return new uPlot({
    width: box.clientWidth, height, padding: [8, 26, 0, 0],
    legend: { show: false }, cursor: { show: false },
    hooks: { draw: [(u) => draw(u, props())] },
    scales: { y: { range: () => [0, top()] } },
    axes: [{
      ...axis, size: 24,
      space: (_u, _axis, min, max) => (max - min < 240 ? 64 : 42), // short ranges show seconds
      values: (_u, ticks, _axis, _space, step) =>
        ticks.map((t) => timeOfDay(t * 1000).slice(0, step < 60 ? 8 : 5)),
      incrs: [10, 15, 30, 60, 120, 300, 600, 900, 1800],
    }, {
      ...axis, size: 62, space: 24, incrs: roundSteps,
      values: (_u, ticks) => ticks.map(props().show),
    }],
    series: [{}, { paths: () => null, points: { show: false } }],
  }, [[props().start, props().end], [0, 0]], box);
}

/** The seconds by which a key moves the cursor. */
const keySteps: Record<string, number> = {
  ArrowLeft: -interval, ArrowRight: interval, PageDown: -60, PageUp: 60,
  Home: -Infinity, End: Infinity,
};

export function Plot(props: Props) {
  const { title, start, end, lines, marks, show, spans } = props;
  const latest = useRef(props);
  latest.current = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const [active, setActive] = useState(false);
  useEffect(() => {
    const at = box.current!;
    const u = create(at, () => latest.current);
    plot.current = u;
    const resize = new ResizeObserver(() => {
      if (at.clientWidth && at.clientWidth !== u.width) u.setSize({ width: at.clientWidth, height });
    });
    resize.observe(at);
    return () => { resize.disconnect(); u.destroy(); cursor.value = null; };
  }, []);
  useEffect(() => { plot.current!.setData([[start, end], [0, 0]]); },
    [start, end, lines, cursor.value, scheme.value]);

  const move = (to: number | null) => {
    cursor.value = to === null ? null : Math.min(end, Math.max(start, to));
    setActive(to !== null);
  };
  const point = (e: PointerEvent) => {
    const u = plot.current!;
    move(u.posToVal(e.clientX - u.over.getBoundingClientRect().left, 'x'));
  };
  const press = (e: KeyboardEvent) => {
    if (!(e.key in keySteps) || e.altKey || e.metaKey) return;
    e.preventDefault();
    move((cursor.value ?? end) + keySteps[e.key]);
  };

  const time = cursor.value ?? end;
  const found = lines.map((l) => sampleAt(l.samples, time));
  const values = found.map((s) => (s?.value == null ? '-' : show(s.value)));
  const when = period(found.filter((s) => s !== undefined), time, spans);
  const reach = markReach * (end - start) / (plot.current?.over.clientWidth || 1);
  const isNear = (m: Mark) => Math.abs(m.time - time) <= Math.max(reach, interval / 2);
  const near = active ? marks.filter(isNear) : [];
  return (
    <figure class="plot">
      <figcaption>{title}{cursor.value !== null && <time> {when}</time>}</figcaption>
      <div ref={box} role="slider" tabIndex={0} aria-label={`Time in the chart ${title}`}
        aria-valuemin={start} aria-valuemax={end} aria-valuenow={time}
        aria-valuetext={[when, ...lines.map((l, i) => `${l.name} ${values[i]}`)].join(', ')}
        onPointerDown={point} onPointerMove={point} onKeyDown={press} onBlur={() => move(null)}
        onPointerLeave={(e) => { if (e.pointerType !== 'touch') move(null); }} />
      <ul class="legend">{lines.map((l, i) => (
        <li key={i} class={'line-' + (i % colors + 1)}>{l.name} <b>{values[i]}</b></li>))}
      </ul>
      {near.length > 0 && <div class="near" role="tooltip">
        {near.slice(0, maxNear).map((m, i) => <p key={i}>{m.text}</p>)}
        <Omitted shown={maxNear} of={near.length} what="events" />
      </div>}
    </figure>
  );
}

/** Says which time the samples at the cursor cover. */
function period(samples: Sample[], time: number, spans?: boolean): string {
  if (samples.length === 0) return `at ${timeOfDay(time * 1000)}`;
  const first = timeOfDay(1000 * Math.min(...samples.map((s) => (spans ? s.from : s.to))));
  const last = timeOfDay(1000 * Math.max(...samples.map((s) => s.to)));
  return first === last ? `at ${last}` : `from ${first} to ${last}`;
}
