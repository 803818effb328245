// The selection that the side panel shows.
import { signal } from '@preact/signals'
import type { Event } from './film'
import { play } from './player'

export const panels = ['Clients', 'Member', 'Trace', 'Console', 'Replay'] as const
export const panel = signal<(typeof panels)[number]>('Clients')
export const chosenMember = signal('')
export const chosenEvent = signal<Event | undefined>(undefined)

/** On a phone the panel is below the diagram, so this scrolls a part of it into view. */
export function showPanel(name: (typeof panels)[number], part = '#panel > :first-child') {
  panel.value = name
  requestAnimationFrame(() => document.querySelector(part)?.scrollIntoView({ block: 'nearest' }))
}

export function chooseMember(name: string) {
  chosenMember.value = name
  showPanel('Member', '.faults')
}

/** Pauses playback, and shows an event's causes. */
export function explain(e?: Event) {
  play(false)
  chosenEvent.value = e
  showPanel('Trace')
  requestAnimationFrame(() => document.getElementById('panel')?.focus({ preventScroll: true }))
}
