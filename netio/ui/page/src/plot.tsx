import { useEffect, useRef, useState } from 'preact/hooks';
import { signal } from '@preact/signals';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';

export interface Line { name: string; values: (number | null)[] }
/** An event, at a time in Unix seconds. */
export interface Mark { time: number; text: string; problem: boolean }

const dark = matchMedia('(prefers-color-scheme: dark)');
const scheme = signal(dark.matches);
dark.addEventListener('change', () => { scheme.value = dark.matches; });

/** The number of --line-N colors in the style sheet. */
const colors = 7;

/** How close the pointer must come to a mark, in CSS pixels. */
const markReach = 6;

/** Draws a vertical line for each event. Problems come last, so that they stay visible. */
function drawMarks(u: uPlot, marks: Mark[], color: (name: string) => string) {
  const { ctx, bbox } = u;
  ctx.save();
  ctx.lineWidth = devicePixelRatio;
  ctx.setLineDash([3 * devicePixelRatio, 3 * devicePixelRatio]);
  for (const m of marks.toSorted((a, b) => Number(a.problem) - Number(b.problem))) {
    const x = Math.round(u.valToPos(m.time, 'x', true));
    if (x < bbox.left || x > bbox.left + bbox.width) continue;
    ctx.strokeStyle = color(m.problem ? '--bad' : '--dim');
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
  }
  ctx.restore();
}

/**
 * A time series chart. times are Unix seconds. The axis extends to `least` or higher. All charts
 * share one cursor.
 */
export function Plot({ title, times, lines, show, least = 1e-9, marks = [] }: {
  title: string; times: number[]; lines: Line[]; show: (n: number) => string; least?: number;
  marks?: Mark[];
}) {
  const shownMarks = useRef(marks);
  shownMarks.current = marks;
  const [near, setNear] = useState('');
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const names = lines.map((l) => l.name).join();
  const isDark = scheme.value;
  const [pointed, point] = useState<number | null>(null);
  useEffect(() => {
    const at = box.current!;
    const color = (name: string) => getComputedStyle(at).getPropertyValue(name).trim();
    const axis = { stroke: color('--dim'), grid: { stroke: color('--line'), width: 1 }, ticks: { show: false }, font: '11px system-ui, sans-serif' };
    const two = (n: number) => String(n).padStart(2, '0');
    const clock = (t: number, seconds: boolean) => { const d = new Date(t * 1000); return `${two(d.getHours())}:${two(d.getMinutes())}${seconds ? ':' + two(d.getSeconds()) : ''}`; };
    const moved = (u: uPlot) => {
      point(u.cursor.idx ?? null);
      const isNear = (m: Mark) => Math.abs(u.valToPos(m.time, 'x') - u.cursor.left!) <= markReach;
      const pointed = u.over.matches(':hover') && u.cursor.left! >= 0;
      setNear(pointed ? shownMarks.current.filter(isNear).slice(0, 8).map((m) => m.text).join('\n') : '');
    };
    const p = new uPlot({
      width: at.clientWidth, height: 150, legend: { show: false }, padding: [8, 26, 0, 0],
      cursor: { y: false, points: { size: 6 }, drag: { x: false, y: false }, sync: { key: 'all' } },
      hooks: { setCursor: [moved], draw: [(u) => drawMarks(u, shownMarks.current, color)] },
      scales: { y: { range: (_u, _low, high) => [0, Math.max(high, least) * 1.15] } },
      axes: [
        { ...axis, size: 24, space: 80, values: (_u, ticks, _i, _s, step) => ticks.map((t) => clock(t, step < 60)) },
        { ...axis, size: 62, space: 32, values: (_u, ticks) => ticks.map(show) },
      ],
      series: [
        {},
        ...lines.map((l, i) => ({
          label: l.name, stroke: color(`--line-${i % colors + 1}`), width: 1.75, points: { show: false },
          fill: lines.length === 1 ? color('--fill') : undefined,
        })),
      ],
    }, [times, ...lines.map((l) => l.values)] as uPlot.AlignedData, at);
    plot.current = p;
    const resize = new ResizeObserver(() => { if (at.clientWidth && at.clientWidth !== p.width) p.setSize({ width: at.clientWidth, height: 150 }); });
    resize.observe(at);
    return () => { resize.disconnect(); p.destroy(); plot.current = null; };
  }, [names, isDark]);
  useEffect(() => { plot.current?.setData([times, ...lines.map((l) => l.values)] as uPlot.AlignedData); }, [times, lines]);
  // Without a pointer, show the newest values.
  const at = pointed !== null && pointed < times.length ? pointed : null;
  const told = (l: Line) => { const v = at === null ? l.values.findLast((n) => n !== null) : l.values[at]; return v === null || v === undefined ? '–' : show(v); };
  return (
    <figure class="plot">
      <figcaption>{title}{at !== null && <time> at {new Date(times[at] * 1000).toLocaleTimeString()}</time>}</figcaption>
      <div ref={box} aria-hidden="true" />
      {near && <p class="near" role="tooltip">{near}</p>}
      <ul class="legend">{lines.map((l, i) => <li key={l.name} class={'line-' + (i % colors + 1)}>{l.name} <b>{told(l)}</b></li>)}</ul>
    </figure>
  );
}
