// The time slider and playback controls.
import { second, seconds, sentence } from './film'
import { now, play, playing, rate, run, seek, step } from './player'
import { Verdict } from './verdict'

const rates = [0.125, 0.25, 0.5, 1, 2, 4, 8, 16]

function changeRate(by: number) { rate.value = rates[rates.indexOf(rate.value) + by] ?? rate.value }

/** Each button has a shortcut key, which works outside text fields. */
const buttons = () => [
  { key: ',', label: 'Step back', icon: 'M3 3h2v10H3zM13 3v10L6 8z', press: () => step(false) },
  playing.value
    ? { key: 'k', label: 'Pause', icon: 'M4 3h3v10H4zM9 3h3v10H9z', press: () => play(false) }
    : { key: 'k', label: 'Play', icon: 'M4 2v12l10-6z', press: () => play(true) },
  { key: '.', label: 'Step forward', icon: 'M11 3h2v10h-2zM3 3v10l7-5z', press: () => step(true) },
  { key: '-', label: 'Slower', icon: 'M3 7h10v2H3z', press: () => changeRate(-1) },
  { key: '+', label: 'Faster', icon: 'M3 7h4V3h2v4h4v2H9v4H7V9H3z', press: () => changeRate(1) },
]

export function onKey(e: KeyboardEvent) {
  const types = (e.target as Element).matches('textarea, select, input[type=number]')
  if (!types && !e.ctrlKey && !e.metaKey && !e.altKey) buttons().find((b) => b.key === e.key)?.press()
}

export function Timeline() {
  return (
    <footer class="row">
      {buttons().map((b) => (
        <button key={b.key} class="icon" aria-label={b.label} aria-keyshortcuts={b.key} title={`${b.label} (${b.key})`} onClick={b.press}>
          <svg viewBox="0 0 16 16" aria-hidden="true"><path d={b.icon} /></svg>
        </button>
      ))}
      <span class="rate">{rate.value < 1 ? `1/${1 / rate.value}` : rate.value}×</span>
      <Line />
      <Verdict />
    </footer>
  )
}

function Line() {
  const film = run.value.shown, span = 15 * second
  const end = run.value.canGrow ? Math.max(1, Math.ceil(film.until / span)) * span : film.until
  return (
    <>
      <div class="line">
        <div aria-hidden="true">
          {film.track('news').latest(end, 100).map((e) =>
            <i key={e.id} class={e.class} title={sentence(e)} style={{ left: `${100 * e.at / end}%` }} onClick={() => seek(e.at)} />)}
        </div>
        <input type="range" aria-label="Time" aria-valuetext={playing.value ? 'playing' : `${seconds(now.value, 2)} seconds`}
          max={seconds(end)} step="0.01" value={seconds(now.value)} onInput={(e) => seek(+e.currentTarget.value * second)} />
      </div>
      <span class="now">{seconds(now.value)} s</span>
    </>
  )
}
