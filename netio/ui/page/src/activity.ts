// A member's health and metrics: the response of Inspect.Activity.

export interface Problem { text: string; advice?: string; urgent?: boolean }
export interface Busy { name?: string; writes?: string }
/** A peer, as the responding member sees it. */
export interface Peer {
  id: string; name?: string; reached?: boolean; match?: string; pending?: boolean;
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
/** One member's time series. */
export interface Recorded {
  details?: Details;
  unix_ms?: string[]; series?: { name: string; values?: (number | string)[] }[];
}
export interface Activity extends Recorded {
  problems?: Problem[]; prefixes?: Busy[]; users?: Busy[]; members?: Peer[];
  /** Set only in a shadow cluster. */
  shadow_behind_ms?: string;
  others?: (Recorded & { member: string })[];
  verdict?: Verdict;
}

/** The values of a series; null if unknown. */
export function numbers(of: Recorded, name: string): (number | null)[] {
  const values = of.series?.find((s) => s.name === name)?.values ?? [];
  return values.map((v) => (Number.isFinite(Number(v)) ? Number(v) : null));
}

/** The newest value of a series, or null. */
export function newest(of: Recorded | null, name: string): number | null {
  return of ? numbers(of, name).at(-1) ?? null : null;
}
