// Terminals of the simulated world. Their input becomes part of the URL.
import { signal, useComputed } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import { Output } from './output'
import { now, run, type } from './player'

const terminals = { you: 'Terminal 1', friend: 'Terminal 2', story: 'Scene output' }
const terminal = signal('you')
const typed: string[] = []

export function Console() {
  const prompt = useComputed(() => run.value.shown.track(`prompt ${terminal.value}`).last(now.value)?.text ?? '').value
  const members = useComputed(() => [...run.value.shown.members(now.value).keys()].join(' ')).value
  const closed = terminal.value === 'story' || run.value.address.without
  const askMember = (select: HTMLSelectElement) => {
    type(terminal.value, select.value === 'any' ? 'unset ETCDCTL_ENDPOINTS' : `export ETCDCTL_ENDPOINTS=${select.value}`)
    select.value = ''
  }
  return (
    <div class="console">
      <div class="row">
        <select aria-label="Terminal" value={terminal.value} onChange={(e) => { terminal.value = e.currentTarget.value }}>
          {Object.entries(terminals).map(([name, title]) => <option value={name}>{title}</option>)}
        </select>
        <select aria-label="Endpoint" disabled={closed || !prompt} onChange={(e) => askMember(e.currentTarget)}>
          <option value="" hidden>Endpoint…</option>
          {['any', ...members.split(' ')].map((name) => <option>{name}</option>)}
        </select>
        <button disabled={closed} onClick={() => type(terminal.value, '^C')}>Ctrl-C</button>
      </div>
      <Screen />
      {!closed && <Line prompt={prompt} />}
    </div>
  )
}

function Screen() {
  const screen = useRef<HTMLPreElement>(null)
  const output = () => run.value.shown.track(`output ${terminal.value}`)
  const last = useComputed(() => output().last(now.value)).value
  useEffect(() => { screen.current!.scrollTop = screen.current!.scrollHeight }, [last])
  return (
    <pre ref={screen} role="log" aria-label="Output" tabIndex={0}>
      {last ? <Output events={output().latest(last.at, 500)} />
        : terminal.value !== 'story' && <span class="dim">{'Try:\n  put greeting hello\n  get greeting\n  member list\n  help'}</span>}
    </pre>
  )
}

function Line({ prompt }: { prompt: string }) {
  const back = useRef(0)
  const onKeyDown = (e: KeyboardEvent) => {
    const field = e.currentTarget as HTMLTextAreaElement
    if (e.key === 'Enter' && !e.shiftKey && !e.isComposing) {
      type(terminal.value, field.value)
      if (field.value) typed.push(field.value)
      field.value = ''
      back.current = 0
    } else if (e.ctrlKey && ['c', 'd'].includes(e.key) && field.selectionStart === field.selectionEnd) {
      type(terminal.value, '^' + e.key.toUpperCase())
    } else if (['ArrowUp', 'ArrowDown'].includes(e.key) && !field.value.includes('\n')) {
      back.current = Math.max(0, Math.min(typed.length, back.current + (e.key === 'ArrowUp' ? 1 : -1)))
      field.value = typed[typed.length - back.current] ?? ''
    } else {
      return
    }
    e.preventDefault()
  }
  return (
    <div class="row">
      <code aria-hidden="true">{prompt || '…'}</code>
      <textarea aria-label="Command" rows={1} spellcheck={false} autocapitalize="off" onKeyDown={onKeyDown}
        placeholder={prompt ? '' : 'Running. Press Ctrl-C to interrupt.'} />
    </div>
  )
}
