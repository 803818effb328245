// A member's health and metrics: the response of Inspect.Activity.

export interface Problem { text: string; advice?: string; urgent?: boolean }
export interface Busy { name?: string; writes?: string }
/** A peer, as the responding member sees it. */
export interface Peer {
  id: string; name?: string; reached?: boolean; match?: string; pending?: boolean;
  leader?: boolean; learner?: boolean;
  /** "healthy", or the cause of an unhealthy verdict. Absent if unknown. */
  health?: string;
  other_cluster?: boolean;
}
/** The cluster's health, by the rule of `detcdctl top`. Older members send none. */
export interface Verdict { state: string; summary: Problem; problems?: Problem[] }
/** A member's build and certificates. Members before 0.2.0 send none. */
export interface Details {
  version?: string; format?: number;
  certificate_expiry_unix_ms?: string; certificate_problems?: Problem[];
}
/** A fact of the timeline. members are the IDs of those that recorded it. */
export interface TimelineEvent {
  unix_ms: string; kind: string; text: string; problem?: boolean; members?: string[];
  repeats?: number; last_unix_ms?: string;
}
/** One member's time series, and the members as it sees them. */
export interface Recorded {
  details?: Details; members?: Peer[];
  /** As in Peer. Only the other members send it. */
  health?: string;
  /** Only its presence matters here: an older member sends none. */
  events?: unknown[];
  unix_ms?: string[]; series?: { name: string; values?: (number | string)[] }[];
}
export interface Activity extends Recorded {
  problems?: Problem[]; prefixes?: Busy[]; users?: Busy[];
  /** Set only in a shadow cluster. */
  shadow_behind_ms?: string;
  others?: (Recorded & { member: string })[];
  verdict?: Verdict;
  /** The events of all members that responded, oldest first. */
  timeline?: TimelineEvent[];
}

/** A member's part of a response from member me, if it has one. */
export function recordOf(all: Activity | null, id: string, me: string): Recorded | null {
  return id === me ? all : all?.others?.find((o) => o.member === id) ?? null;
}

/** The values of a series; null if unknown. */
export function numbers(of: Recorded, name: string): (number | null)[] {
  const values = of.series?.find((s) => s.name === name)?.values ?? [];
  return values.map((v) => (Number.isFinite(Number(v)) ? Number(v) : null));
}
