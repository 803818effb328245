// The data of a chart's line. Members sample at different times, so each line has its own.
import { type Recorded } from './activity';
import { type Quantity, valuesOf } from './quantities';

/** A value for the time after from, until to. Both are Unix seconds. */
export interface Sample { from: number; to: number; value: number | null }

/** The seconds between a member's samples. Its last one is taken on demand. */
export const interval = 10;
/** The least time that the last sample covers: minLiveWindow in netio/server/recorder. */
const leastWindow = 5;
/** After a longer pause, the member was not running: a sample then says nothing about the gap. */
const longestPause = 2.5 * interval;

export function samplesOf(recorded: Recorded, q: Quantity): Sample[] {
  const times = (recorded.unix_ms ?? []).map((t) => Number(t) / 1000);
  return valuesOf(recorded, q).map((value, i) => {
    const to = times[i];
    const overlaps = i === times.length - 1 && i > 1 && to - times[i - 1] < leastWindow;
    const previous = times[i - (overlaps ? 2 : 1)] ?? -Infinity;
    return { from: to - previous <= longestPause ? previous : to - interval, to, value };
  });
}

/** The sample that covers a time. Just after the last one, that is still the current value. */
export function sampleAt(samples: Sample[], time: number): Sample | undefined {
  const last = samples.at(-1);
  if (last && time >= last.to && time - last.to <= leastWindow) return last;
  return samples.find((s) => s.from < time && time <= s.to);
}

/** Splits the known samples into runs without a gap. */
export function runsOf(samples: Sample[]): Sample[][] {
  const runs: Sample[][] = [];
  samples.forEach((s, i) => {
    if (s.value === null) return;
    const previous = samples[i - 1];
    if (previous?.value != null && s.from <= previous.to) runs.at(-1)!.push(s);
    else runs.push([s]);
  });
  return runs;
}
