// Whether the member behind the page answers, and whether a majority is behind that member.
//
// Two questions are asked all the time: one that the member answers by itself, and one that needs
// a majority. It does not matter why an answer is late, so members that hang are noticed as soon as
// dead ones. Views read what the member knows, and make all other calls through withMajority.
import { effect, signal } from '@preact/signals';
import { asksForLogin, call, Failure, type Header } from './api';

export interface Member {
  ID: string; name?: string; peerURLs?: string[]; clientURLs?: string[]; isLearner?: boolean;
}
export interface Status {
  header: Header; version?: string; dbSizeInUse?: string; dbSizeQuota?: string; leader?: string;
  raftIndex?: string; raftAppliedIndex?: string; raftTerm?: string; errors?: string[];
}
/** silent: the member does not answer. alone: it does, but no majority confirms what it says. */
export interface Outage { kind: 'silent' | 'alone'; since: number }

/** What the member said last of itself, or why it refuses to. */
export const status = signal<Status | null>(null);
export const refusal = signal<Error | null>(null);
/** The members, by name. */
export const members = signal<Member[]>([]);
/** The member has answered once, whatever it said. */
export const heard = signal(false);
/** A majority has confirmed the member lately. */
export const confirmed = signal(false);
export const outage = signal<Outage | null>(null);

// In milliseconds. An outage is told after pause + patience at most, plus what the network takes.
const pause = 500;
const patience = 1000;
/** A question is asked anew before the member gives it up: `detcdctl ui` would leave that member. */
const giveUp = 3000;

/** Since when each question has no answer; 0: it has. */
const unanswered = { silent: 0, alone: 0 };
/** When the member has last answered by itself. */
let heardAt = 0;
/** How long the member takes for an answer. On a slow network both questions get more time. */
let roundTrip = 0;
/** Ends the questions to a member that `detcdctl ui` has left for another one. */
let sameMember = new AbortController();

function note(kind: Outage['kind'], since: number) {
  unanswered[kind] = since && (unanswered[kind] || since);
  // A member that hangs answers neither question. It is alone only if it has spoken since.
  const alone = unanswered.alone > 0 && heardAt >= unanswered.alone;
  const worst = unanswered.silent ? 'silent' : alone ? 'alone' : null;
  if (worst !== (outage.value?.kind ?? null)) {
    outage.value = worst && { kind: worst, since: unanswered[worst] };
  }
  if (worst) confirmed.value = false;
}

/** Asks a question again and again while somebody looks. ask says whether it was answered. */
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
  // One late answer is no slow network.
  roundTrip = Math.min(heardAt - began, roundTrip + 50);
  heard.value = true;
  if (status.value && (outage.value || members.value.length === 0)) {
    listMembers(false, stop).catch(() => {}); // the next turn asks again
  }
  return true;
}

async function askMajority(stop: AbortSignal): Promise<boolean> {
  try {
    await listMembers(true, stop);
  } catch (e) {
    if (!(e instanceof Failure) || e.unreached || e.status >= 500) return false;
    // Who may not ask is refused after the majority has answered. A learner refuses at once.
    if (/learner/.test(e.message) && status.value && !status.value.leader) return false;
  }
  confirmed.value = true;
  return true;
}

async function listMembers(linearizable: boolean, stop: AbortSignal) {
  const list = await call<{ members?: Member[] }>('cluster/member/list', { linearizable }, stop);
  members.value = (list.members ?? []).sort((a, b) => ((a.name ?? '') < (b.name ?? '') ? -1 : 1));
}

/** Begins to ask. It goes on as long as the page is open. */
export function watchHealth() {
  keepAsking('silent', askMember);
  keepAsking('alone', askMajority);
  // Who has just logged in need not wait for the next turn.
  effect(() => { if (!asksForLogin.value && heard.peek()) askMember(AbortSignal.timeout(giveUp)); });
}

/**
 * Makes calls that need a majority; null: there is none. They are given up as soon as an outage is
 * known: else they would hold the browser's few connections until the member gives them up.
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
