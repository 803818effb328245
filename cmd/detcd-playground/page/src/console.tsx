// Terminals of the simulated world. Their input becomes part of the URL.
import { signal, useComputed } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import { Output } from './output'
import { canType, now, run, type } from './player'

const terminals = { you: 'Terminal 1', friend: 'Terminal 2', story: 'Scene output' }
const terminal = signal('you')
const typed: string[] = []

/** The prompts of shell.Screen for a new command, and for a command's input. */
const commandPrompt = '$ ', inputPrompt = '< '
/** How many writes to a terminal are shown. */
const scrollback = 500

export function Console() {
  const prompt = useComputed(() =>
    run.value.shown.track(`prompt ${terminal.value}`).last(now.value)).value
  const closed = terminal.value === 'story' || !canType.value
  return (
    <div class="console">
      <div class="row">
        <select aria-label="Terminal" value={terminal.value} onChange={(e) => { terminal.value = e.currentTarget.value }}>
          {Object.entries(terminals).map(([name, title]) => <option value={name}>{title}</option>)}
        </select>
        <Endpoint chosen={prompt?.to ?? ''} disabled={closed || prompt?.text !== commandPrompt} />
        <button disabled={closed} onClick={() => type(terminal.value, '^C')}>Ctrl-C</button>
      </div>
      <Screen />
      {!closed && prompt?.text === inputPrompt && (
        <div class="row waiting">
          <p role="status">
            The command waits for input, such as the value of a put. End it with Ctrl-D.
          </p>
          <button onClick={() => type(terminal.value, '^D')}>Ctrl-D</button>
        </div>
      )}
      {!closed && <Line prompt={prompt?.text ?? ''} />}
    </div>
  )
}

/** Shows and sets the terminal's ETCDCTL_ENDPOINTS, which may also have been typed. */
function Endpoint({ chosen, disabled }: { chosen: string; disabled: boolean }) {
  const members = useComputed(() => [...run.value.shown.members(now.value).keys()].join(' ')).value
  const choose = (name: string) =>
    type(terminal.value, name ? `export ETCDCTL_ENDPOINTS=${name}` : 'unset ETCDCTL_ENDPOINTS')
  return (
    <select aria-label="Endpoint" value={chosen} disabled={disabled}
      onChange={(e) => choose(e.currentTarget.value)}>
      {[...new Set(['', ...members.split(' '), chosen])].map((name) =>
        <option key={name} value={name}>Endpoint: {name || 'any'}</option>)}
    </select>
  )
}

function Screen() {
  const screen = useRef<HTMLPreElement>(null)
  const output = () => run.value.shown.track(`output ${terminal.value}`)
  const last = useComputed(() => output().last(now.value)).value
  useEffect(() => { screen.current!.scrollTop = screen.current!.scrollHeight }, [last])
  return (
    <pre ref={screen} role="log" aria-label="Output" tabIndex={0}>
      {last && output().count(last.at) > scrollback &&
        <span class="dim">{'Earlier output is omitted. Rewind to see it.\n'}</span>}
      {last ? <Output events={output().latest(last.at, scrollback)} />
        : terminal.value !== 'story' && <span class="dim">{'Try:\n  put greeting hello\n  get greeting\n  member list\n  help'}</span>}
    </pre>
  )
}

function Line({ prompt }: { prompt: string }) {
  const back = useRef(0), draft = useRef('')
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
      if (!back.current) draft.current = field.value
      back.current = Math.max(0, Math.min(typed.length, back.current + (e.key === 'ArrowUp' ? 1 : -1)))
      field.value = typed[typed.length - back.current] ?? draft.current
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
