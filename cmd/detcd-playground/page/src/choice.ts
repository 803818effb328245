// What the panel beside the cluster shows.
import { signal } from '@preact/signals'
import type { Event } from './film'
import { play } from './player'

export const panels = ['Clients', 'Member', 'Trace', 'Console', 'Replay'] as const
export const panel = signal<(typeof panels)[number]>('Clients')
export const chosenMember = signal('')
export const chosenEvent = signal<Event | undefined>(undefined)

/** On a phone the panel lies below the picture, so the page scrolls until a part of it is seen. */
export function showPanel(name: (typeof panels)[number], part = '#panel > :first-child') {
  panel.value = name
  requestAnimationFrame(() => document.querySelector(part)?.scrollIntoView({ block: 'nearest' }))
}

export function chooseMember(name: string) {
  chosenMember.value = name
  showPanel('Member', '.faults')
}

/** Stops time, and shows what has led to an event. */
export function explain(e?: Event) {
  play(false)
  chosenEvent.value = e
  showPanel('Trace')
  requestAnimationFrame(() => document.getElementById('panel')?.focus({ preventScroll: true }))
}
