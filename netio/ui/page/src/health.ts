// Detects whether the serving member responds.
//
// Two probes run continuously: one that the member serves locally, and one that needs a quorum. Any
// late response counts, so hung members are detected as fast as dead ones. A late response proves
// no quorum loss: only the member's verdict says that. Views use serializable reads, and make all
// other calls through withMajority.
import { effect, signal } from '@preact/signals';
import { type Activity } from './activity';
import { asksForLogin, call, Failure, type Header, own } from './api';

export interface Member {
  ID: string; name?: string; peerURLs?: string[]; clientURLs?: string[]; isLearner?: boolean;
}
/** A member's ID as the logs and detcdctl write it. */
export const hexID = (id: string): string => BigInt(id).toString(16);
export interface Status {
  header: Header; version?: string; dbSizeInUse?: string; dbSizeQuota?: string; leader?: string;
  raftIndex?: string; raftAppliedIndex?: string; raftTerm?: string; errors?: string[];
  isLearner?: boolean;
}
/** silent: the member does not respond. alone: it does, except to calls that need a quorum. */
export interface Outage { kind: 'silent' | 'alone'; since: number }

/** The member's last status, or its error. */
export const status = signal<Status | null>(null);
export const refusal = signal<Error | null>(null);
/** The members, by name. */
export const members = signal<Member[]>([]);
/** The member has responded at least once. */
export const heard = signal(false);
/** A quorum has confirmed the member recently. */
export const confirmed = signal(false);
export const outage = signal<Outage | null>(null);

// In milliseconds. An outage is reported within pause + patience, plus network latency.
const pause = 500;
const patience = 1000;
/** A probe restarts before the member times it out, which would make `detcdctl ui` fail over. */
const giveUp = 3000;

/** Since when each probe is unanswered, or 0. */
const unanswered = { silent: 0, alone: 0 };
/** The time of the last response to the local probe. */
let heardAt = 0;
/** The member's response time. On a slow network both probes get more time. */
let roundTrip = 0;
/** Aborts the probes of a member after `detcdctl ui` has failed over. */
let sameMember = new AbortController();

function note(kind: Outage['kind'], since: number) {
  unanswered[kind] = since && (unanswered[kind] || since);
  // A hung member fails both probes. It is alone only if it has responded since.
  const alone = unanswered.alone > 0 && heardAt >= unanswered.alone;
  const worst = unanswered.silent ? 'silent' : alone ? 'alone' : null;
  if (worst !== (outage.value?.kind ?? null)) {
    outage.value = worst && { kind: worst, since: unanswered[worst] };
  }
  if (worst) confirmed.value = false;
}

/** Repeats a probe while the tab is visible. ask returns whether it succeeded. */
async function keepAsking(kind: Outage['kind'], ask: (stop: AbortSignal) => Promise<boolean>) {
  for (;;) {
    if (!document.hidden || !heard.value) {
      const began = Date.now();
      const late = setTimeout(() => note(kind, began), patience + 2 * roundTrip);
      const left = sameMember.signal;
      const answered = await ask(AbortSignal.any([left, AbortSignal.timeout(giveUp + 2 * roundTrip)]));
      clearTimeout(late);
      note(kind, answered || left.aborted ? 0 : began);
    }
    await new Promise((resolve) => setTimeout(resolve, pause));
  }
}

async function askMember(stop: AbortSignal): Promise<boolean> {
  const began = Date.now();
  try {
    const now = await call<Status>('maintenance/status', {}, stop);
    if (status.value && status.value.header.member_id !== now.header.member_id) {
      sameMember.abort();
      sameMember = new AbortController();
    }
    status.value = now;
    refusal.value = null;
  } catch (e) {
    if (!(e instanceof Failure) || e.unreached) return false;
    refusal.value = e;
  }
  heardAt = Date.now();
  // One late response does not imply a slow network.
  roundTrip = Math.min(heardAt - began, roundTrip + 50);
  heard.value = true;
  if (status.value && (outage.value || members.value.length === 0)) {
    listMembers(false, stop).catch(() => {}); // the next probe retries
  }
  return true;
}

async function askMajority(stop: AbortSignal): Promise<boolean> {
  try {
    await listMembers(true, stop);
  } catch (e) {
    if (!(e instanceof Failure) || e.unreached || e.status >= 500) return false;
    // A permission error comes after the quorum has responded.
  }
  // A learner has no call that needs a quorum.
  if (status.value?.isLearner && !status.value.leader) return false;
  confirmed.value = true;
  return true;
}

async function listMembers(linearizable: boolean, stop: AbortSignal) {
  const list = status.value?.isLearner ? await learnersList(status.value, stop)
    : (await call<{ members?: Member[] }>('cluster/member/list', { linearizable }, stop)).members;
  members.value = (list ?? []).sort((a, b) => ((a.name ?? '') < (b.name ?? '') ? -1 : 1));
}

/** A learner rejects the member list. Its activity has the members too, without their URLs. */
async function learnersList(self: Status, stop: AbortSignal): Promise<Member[]> {
  const activity = await own<Activity>('activity', { seconds: 1 }, stop);
  const id = self.header.member_id;
  const peers = activity?.members ?? [{ id, name: hexID(id), learner: true }]; // etcd
  return peers.map((p) => ({ ID: p.id, name: p.name, isLearner: p.learner }));
}

/** Starts the probes, which run until the tab closes. */
export function watchHealth() {
  keepAsking('silent', askMember);
  keepAsking('alone', askMajority);
  // Probe immediately after a login.
  effect(() => { if (!asksForLogin.value && heard.peek()) askMember(AbortSignal.timeout(giveUp)); });
}

/**
 * Makes calls that need a quorum, or returns null without one. An outage aborts them, or they would
 * hold the browser's few connections until the member times them out.
 */
export async function withMajority<T>(
  ask: (stop: AbortSignal) => Promise<T>, stop?: AbortSignal,
): Promise<T | null> {
  const lost = new AbortController();
  const unwatch = effect(() => { if (outage.value) lost.abort(); });
  try {
    return await ask(stop ? AbortSignal.any([stop, lost.signal]) : lost.signal);
  } catch (e) {
    if (lost.signal.aborted) return null;
    throw e;
  } finally {
    unwatch();
  }
}
