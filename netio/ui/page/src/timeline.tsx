// The events of all members, as `detcdctl events` shows them, but newest first.
import { useState } from 'preact/hooks';
import { type Activity, recordOf, type TimelineEvent } from './activity';
import { members } from './health';
import { Card, Command } from './parts';

/** How many events fit on a laptop's first screen, and usually cover the last incident. */
const latest = 7;

/** A lost member causes several connection events, which must not displace their consequences. */
function shortList(events: TimelineEvent[]): TimelineEvent[] {
  const omitted = new Set(events.filter((e) => e.kind === 'peer').slice(3));
  return events.filter((e) => !omitted.has(e)).slice(0, latest);
}

function memberName(id: string): string {
  return members.value.find((m) => m.ID === id)?.name || BigInt(id).toString(16);
}

const recorders = (e: TimelineEvent) => (e.members ?? []).map(memberName).sort().join(', ');

/** The time of day, and the date unless that is today's. */
function clock(unixMs: string): string {
  const at = new Date(Number(unixMs));
  const time = at.toLocaleTimeString('en', { hourCycle: 'h23' });
  if (at.toDateString() === new Date().toDateString()) return time;
  return `${at.toLocaleDateString('en', { month: 'short', day: 'numeric' })} ${time}`;
}

/** An event in one line. */
export const describe = (e: TimelineEvent) => `${clock(e.unix_ms)} ${recorders(e)}: ${e.text}`;

/** all is the response of member me, with its peers' events. */
export function Timeline({ all, me }: { all: Activity; me: string }) {
  const [whole, setWhole] = useState(false);
  const events = (all.timeline ?? []).toReversed();
  if (events.length === 0) return null; // an older member
  const missing = members.value.filter((m) => !recordOf(all, m.ID, me)?.events);
  const short = shortList(events);
  const toggle = (
    <button type="button" class="quiet" aria-expanded={whole} onClick={() => setWhole(!whole)}>
      {whole ? 'Show the latest' : `Show all ${events.length}`}
    </button>
  );
  return (
    <Card title="Events" kind="timeline" wide extra={events.length > short.length && toggle}>
      <ol class="events" aria-label="Events, newest first">
        {(whole ? events : short).map((e) => (
          <li key={e.unix_ms + recorders(e) + e.text} class={e.problem ? 'problem' : ''}>
            <time dateTime={new Date(Number(e.unix_ms)).toISOString()}>{clock(e.unix_ms)}</time>
            <b>{recorders(e)}</b>
            <span>
              {e.text}
              {e.repeats && <span class="dim">
                {` (${e.repeats + 1} times, until ${clock(e.last_unix_ms!)})`}
              </span>}
            </span>
          </li>))}
      </ol>
      <p class="dim">
        {missing.length > 0 && `No events from ${missing.map((m) => memberName(m.ID)).join(', ')}. `}
        A restart empties a member's list.
      </p>
      {whole && <Command line="detcdctl events" />}
    </Card>
  );
}
