// Terminal output in a narrow panel: text wraps, and each table fits or scrolls on its own.
import type { Event } from './film'

/** A whole table as `-w table` prints it. The group makes split keep the match. */
const tablePattern = /^(┌.*┐\n(?:[│├].*\n)+└.*┘\n)/m
/** About how many characters fit on a line of the console. */
const consoleWidth = 64

export function Output({ events }: { events: Event[] }) {
  return (
    <>
      {merge(events).flatMap(({ stream, text }) => text.split(tablePattern).map((part, i) =>
        i % 2 ? <Table text={part} /> : <span class={stream}>{part}</span>))}
    </>
  )
}

/** Joins consecutive writes to one stream, as a table arrives in many writes. */
function merge(events: Event[]) {
  const chunks: { stream?: string; text: string }[] = []
  for (const e of events) {
    const last = chunks.at(-1)
    if (last && last.stream === e.class) last.text += e.text
    else chunks.push({ stream: e.class, text: e.text! })
  }
  return chunks
}

/** A wide table with few rows is transposed: `endpoint status` has 16 columns. */
function Table({ text }: { text: string }) {
  const [header = [], ...rows] = text.split('\n').filter((line) => line.startsWith('│'))
    .map((line) => line.split('│').slice(1, -1).map((cell) => cell.trim()))
  const transpose = text.indexOf('\n') > consoleWidth && rows.length < header.length &&
    rows.every((row) => row.length === header.length)
  return (
    <div class="table" tabIndex={0}>
      {!transpose ? text : (
        <table>
          <tbody>
            {header.map((name, i) =>
              <tr><th scope="row">{name}</th>{rows.map((row) => <td>{row[i]}</td>)}</tr>)}
          </tbody>
        </table>
      )}
    </div>
  )
}
