// The events of all members, as `detcdctl events` shows them, but newest first.
import { type Activity, recordOf, type TimelineEvent } from './activity';
import { plural } from './bytes';
import { clock } from './clock';
import { choose, chosen } from './clusterplace';
import { hexID, members } from './health';
import { Linked } from './manual';
import { Card, Command, Omitted } from './parts';

/** How many events fit on a laptop's first screen. */
const latest = 7;
/** How many of an incident's first events the short list has, and how many of the newest. */
const ends = 4;
/** A pause of this many milliseconds ends an incident, unless its last event is a problem. */
const calm = 30_000;

/** The index of the first problem of the last incident, in events that are newest first; or -1. */
function causeOf(events: TimelineEvent[]): number {
  let cause = events.findIndex((e) => e.problem);
  for (let i = cause + 1; cause >= 0 && i < events.length; i++) {
    const pause = Number(events[i - 1].unix_ms) - Number(events[i].unix_ms);
    if (events[i].problem) cause = i;
    else if (pause > calm) break;
  }
  return cause;
}

/** The newest events, and those with which the last incident began, if they are further down. */
function shortList(events: TimelineEvent[]): { newer: TimelineEvent[]; older: TimelineEvent[] } {
  const through = causeOf(events) + 1;
  if (through <= 2 * ends + 1) {
    return { newer: events.slice(0, Math.max(latest, through)), older: [] };
  }
  return { newer: events.slice(0, ends), older: events.slice(through - ends, through) };
}

const memberName = (id: string): string => members.value.find((m) => m.ID === id)?.name || hexID(id);
const recorders = (e: TimelineEvent) => (e.members ?? []).map(memberName).sort().join(', ');

/** An event in one line. */
export const describe = (e: TimelineEvent) =>
  `${clock(Number(e.unix_ms))} ${recorders(e)}: ${e.text}`;

function Row({ event: e }: { event: TimelineEvent }) {
  const at = Number(e.unix_ms);
  return (
    <li class={e.problem ? 'problem' : ''}>
      <time dateTime={new Date(at).toISOString()}>{clock(at)}</time>
      <b>{recorders(e)}</b>
      <span>
        <Linked text={e.text} />
        {e.repeats && <span class="dim">
          {` (${e.repeats + 1} times, until ${clock(Number(e.last_unix_ms))})`}
        </span>}
      </span>
    </li>
  );
}

/** all is the response of member me, with its peers' events. */
export function Timeline({ all, me }: { all: Activity; me: string }) {
  const whole = chosen('events') === 'all';
  const events = (all.timeline ?? []).toReversed();
  if (events.length === 0) return null; // an older member
  const missing = members.value.filter((m) => !recordOf(all, m.ID, me)?.events)
    .map((m) => memberName(m.ID));
  const { newer, older } = whole ? { newer: events, older: [] } : shortList(events);
  const between = events.indexOf(older[0]) - newer.length;
  const shorten = (
    <button type="button" class="quiet" onClick={() => choose('events', '')}>Show the latest</button>
  );
  return (
    <Card title="Events" kind="timeline" wide extra={whole && shorten}>
      <ol class="events" aria-label="Events, newest first">
        {newer.map((e) => <Row event={e} />)}
        {older.length > 0 && <li class="gap">
          <Omitted>{plural(between, 'event')} omitted here.</Omitted>
        </li>}
        {older.map((e) => <Row event={e} />)}
      </ol>
      <div class="omissions">
        <Omitted shown={newer.length + older.length} of={events.length} what="events"
          label="Show all" more={() => choose('events', 'all')} />
        <Omitted>
          {missing.length > 0 && `No events from ${missing.join(', ')}. `}
          A restart empties a member's list.
        </Omitted>
      </div>
      {whole && <Command line="detcdctl events" />}
    </Card>
  );
}
