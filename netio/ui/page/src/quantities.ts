// The quantities of the cluster view. Each has the name, the value and the format of its column in
// `detcdctl top` (cmd/detcdctl/show/top.go).
import { numbers, type Recorded } from './activity';
import { count, size } from './bytes';

export const amount = (n: number): string =>
  (n < 10 && n % 1 ? n.toFixed(1) : count(Math.round(n)));
const millis = (n: number): string => `${n.toFixed(n < 10 ? 1 : 0)} ms`;
const percent = (part: number): string => `${(100 * part).toFixed(0)}%`;

export function age(seconds: number): string {
  if (seconds < 120) return `${seconds.toFixed(0)} s`;
  if (seconds < 7200) return `${(seconds / 60).toFixed(0)} min`;
  return `${(seconds / 3600).toFixed(0)} h`;
}

export const shadowLag = (ms: number): string =>
  (ms < 10_000 ? `${(ms / 1000).toFixed(1)} s` : age(ms / 1000));

export interface Quantity {
  name: string;
  /** Explains the name. */
  meaning?: string;
  /** It is the sum of these series. */
  series: string[];
  show: (n: number) => string;
  /** A value covers the time since the previous sample, and not an instant. */
  spans?: boolean;
  /** The least extent of a chart's axis. */
  least?: number;
}

const rate = { show: amount, spans: true, least: 4 };
const latency = { show: millis, spans: true, least: 1 };
const number = { show: amount, least: 4 };
const bytes = { show: size, least: 4 };

export const quantities = {
  writes: { name: 'Writes/s', meaning: 'puts and deletes', series: ['puts', 'deletes'], ...rate },
  reads: { name: 'Reads/s', series: ['ranges'], ...rate },
  events: { name: 'Events/s', series: ['events'], ...rate },
  p50: { name: 'P50', series: ['write_p50_ms'], ...latency },
  p99: { name: 'P99', meaning: 'write latency', series: ['write_p99_ms'], ...latency },
  sync: { name: 'Sync p99', meaning: 'fsync latency', series: ['sync_p99_ms'], ...latency },
  cpu: { name: 'CPU', meaning: 'of one core', series: ['processors'], show: percent, spans: true,
    least: 0.1 },
  memory: { name: 'Memory', meaning: 'without garbage', series: ['memory_bytes'], ...bytes },
  resident: { name: 'RSS', series: ['resident_bytes'], ...bytes },
  memoryLimit: { name: 'Limit', series: ['memory_limit_bytes'], ...bytes },
  data: { name: 'Data', meaning: 'with history', series: ['data_bytes'], ...bytes },
  quota: { name: 'Quota', series: ['quota_bytes'], ...bytes },
  files: { name: 'Files on disk', series: ['disk_bytes'], ...bytes },
  free: { name: 'Free', meaning: 'disk space', series: ['disk_free_bytes'], ...bytes },
  keys: { name: 'Keys', series: ['keys'], ...number },
  clients: { name: 'Clients', series: ['clients'], ...number },
  watchers: { name: 'Watchers', series: ['watchers'], ...number },
  leases: { name: 'Leases', series: ['leases'], ...number },
  backlog: { name: 'Apply backlog', series: ['behind_entries'], ...number },
  unshipped: { name: 'Unshipped', series: ['unshipped_seconds'], show: age },
} satisfies Record<string, Quantity>;

/** A quantity's value at each of a member's samples; null if unknown. */
export function valuesOf(recorded: Recorded, q: Quantity): (number | null)[] {
  const parts = q.series.map((name) => numbers(recorded, name));
  return (recorded.unix_ms ?? []).map((_, i) => {
    const sum = parts.reduce((total, values) => total + (values[i] ?? NaN), 0);
    return Number.isNaN(sum) ? null : sum;
  });
}

/** A quantity's value in a member's last sample, or null. */
export const newest = (recorded: Recorded | null, q: Quantity): number | null =>
  (recorded && valuesOf(recorded, q).at(-1)) ?? null;
