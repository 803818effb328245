// Playback: the displayed time, and how it advances.
import { batch, computed, signal } from '@preact/signals'
import { type Address, writeAddress } from './address'
import { type Event, type Film, second } from './film'
import { Run } from './run'

export const run = signal(new Run({ scene: '', plan: [] }))
export const now = signal(0)
export const playing = signal(false)
/** The speed factor that the user has chosen. */
export const rate = signal(1)
/** Playback is paused at a caption, so that it can be read. */
export const reading = signal(false)
/** The page has waited for the simulator for a while. */
export const starved = signal(false)

/** The displayed time is the last of a run that cannot continue. */
export const atEnd = computed(() => {
  const { over, until } = run.value.shown
  return !!over && now.value >= until
})
/** Whether input at the displayed time would run. */
export const canType = computed(() =>
  !run.value.address.without && !run.value.error.value && !atEnd.value)
/** The error of a run that could not begin. */
export const failure = computed(() => run.value.shown.length ? '' : run.value.error.value)

/** How far the simulator runs ahead at normal speed. */
const lead = 0.3 * second
/** Real milliseconds. */
let readFor = 0, starvedFor = 0, addressAge = 0
/** The URL stays unchanged until the user acts. */
let touched = false

/** Shows a run. One with an error shows only that. */
export async function open(address: Address, error = '') {
  const opened = new Run(address)
  opened.error.value = error
  run.value.close()
  touched = false
  batch(() => {
    run.value = opened
    now.value = 0
    playing.value = reading.value = false
  })
  await opened.loadRecording()
  const first = () => opened.shown.track('say').next(0)
  if (address.moment !== undefined) await opened.reach(address.moment)
  else while (opened.canGrow && !first()) await opened.grow(opened.shown.until + second / 4)
  if (run.value !== opened) return
  batch(() => {
    now.value = Math.min(address.moment ?? first()?.at ?? 0, opened.shown.until)
    playing.value = address.moment === undefined
    if (playing.value) stopAt(first())
  })
  if (opened.canGrow) void opened.grow(0) // the simulator loads while the recording plays
}

/** Returns the address of the current view. */
export function here(): Address { return { ...run.value.address, moment: now.value } }

export function play(on: boolean) {
  touched = true
  batch(() => {
    playing.value = on
    reading.value = false
  })
}

let sought = 0

export async function seek(time: number) {
  const shown = run.value, turn = ++sought
  play(false)
  await shown.reach(time)
  if (turn === sought && run.value === shown) now.value = Math.max(0, Math.min(Math.round(time), shown.shown.until))
}

/** Moves to the next or previous event, skipping heartbeats. */
export async function step(forward: boolean) {
  const lively = () => run.value.shown.track('lively')
  if (!forward) return seek(lively().last(now.value - 1)?.at ?? 0)
  if (!lively().next(now.value)) await run.value.reach(now.value + second)
  return seek(lively().next(now.value)?.at ?? now.value + second)
}

/** Types lines at a terminal of the simulated world. */
export function type(terminal: string, text: string) {
  if (!canType.value) return
  // While paused, input belongs at the exact time, unless the run is too long to replay.
  const exact = (!playing.value || reading.value) && now.value < 60 * second
  const slack = exact ? 0 : lead * Math.max(1, rate.value) + 1
  batch(() => {
    now.value = run.value.type(terminal, text.split('\n'), now.value, slack)
    play(true)
  })
}

function stopAt(say?: Event) {
  reading.value = say?.class === 'stop'
  readFor = 1500 + 55 * (say?.text?.length ?? 0)
}

/** Returns the simulated time after ms real milliseconds. */
function later(film: Film, time: number, ms: number): number {
  const lively = film.track('lively'), real = ms * 1000
  if (time - (lively.last(time)?.at ?? 0) > 0.025 * second) {
    return Math.min(time + 1.3 * real, lively.next(time)?.at ?? Infinity)
  }
  // Slow down during activity, but less if there has been a lot of it.
  const lately = lively.count(time) - lively.count(time - 2 * second)
  const slowest = film.track('say').last(time)?.class === 'stop' ? 0.05 : 0.1
  return time + real * Math.min(1, Math.max(slowest, lately / 500))
}

function goOn(ms: number) {
  const shown = run.value, film = shown.shown, ahead = lead * Math.max(1, rate.value)
  if (shown.canGrow && film.until < now.value + ahead / 2) void shown.grow(now.value + ahead)
  if (reading.value) {
    reading.value = (readFor -= ms * rate.value) > 0
    return
  }
  const say = film.track('say').next(now.value)
  const time = Math.min(Math.ceil(later(film, now.value, ms * rate.value)), say?.at ?? Infinity, film.until)
  now.value = Math.max(now.value, time)
  if (time === say?.at) stopAt(say)
  if (time === film.until && !shown.canGrow) playing.value = false
}

/** Runs once per frame, with the real milliseconds since the last. */
export function tick(ms: number) {
  batch(() => {
    if (playing.value) goOn(Math.min(ms, 100))
    const { until } = run.value.shown
    starvedFor = run.value.canGrow && now.value >= until && (playing.value || !until) ? starvedFor + ms : 0
    starved.value = starvedFor > 400
  })
  if (touched && !failure.value && (addressAge += ms) > 400) { // browsers limit the rate of URL changes
    addressAge = 0
    const hash = writeAddress(here())
    if (location.hash !== hash) history.replaceState(null, '', hash)
  }
}
