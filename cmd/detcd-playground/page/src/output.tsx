// Terminal output in a narrow panel: text wraps, and each table fits or scrolls on its own.
import type { Event } from './film'

/** About how many characters fit on a line of the console. */
const consoleWidth = 64

export function Output({ events }: { events: Event[] }) {
  return (
    <>
      {merge(events).map(({ stream, text }) =>
        stream === 'table' ? <Table text={text} /> : <span class={stream}>{text}</span>)}
    </>
  )
}

/** Joins consecutive writes to one stream, up to the end of a table, which may take many. */
function merge(events: Event[]) {
  const chunks: { stream?: string; text: string }[] = []
  for (const e of events) {
    const last = chunks.at(-1)
    if (last && last.stream === e.class && !last.text.endsWith('┘\n')) last.text += e.text
    else chunks.push({ stream: e.class, text: e.text! })
  }
  return chunks
}

/** A wide table with few rows is transposed: `endpoint status` has 16 columns. */
function Table({ text }: { text: string }) {
  const [header = [], ...rows] = text.split('\n').filter((line) => line.startsWith('│'))
    .map((line) => line.split('│').slice(1, -1).map((cell) => cell.trim()))
  const transpose = text.startsWith('┌') && text.indexOf('\n') > consoleWidth &&
    rows.length < header.length && rows.every((row) => row.length === header.length)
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
