// Instructions to replay the run in another browser, or natively.
import { useEffect, useState } from 'preact/hooks'
import { wholeAddress, writeAddress } from './address'
import { here, play, playing, run } from './player'
import { ask } from './simulator'

export function Command({ title, text }: { title: string; text: string }) {
  return (
    <label class="command">
      {title}
      <textarea readOnly rows={3} value={text} onFocus={(e) => e.currentTarget.select()} />
    </label>
  )
}

export function Replay() {
  useEffect(() => play(false), [])
  if (playing.value) return <p class="dim">Pause to get a link to the current time.</p>
  const { moment, without } = here(), address = writeAddress(here())
  return (
    <>
      <p>The URL contains the seed, your actions and the current time. It reproduces this run exactly.</p>
      <Command title="URL" text={wholeAddress(here())} />
      {without ? <><h2>Patch that removes the safeguard</h2><pre tabIndex={0}>{run.value.patch}</pre></> : (
        <>
          <Command title="Replay natively in a detcd checkout" text={`go run ./cmd/detcd-playground replay '${address}'`} />
          <Fingerprint key={address} address={address} moment={moment!} />
        </>
      )}
    </>
  )
}

/** The simulator is already past the displayed time, so it replays the run after a debounce. */
function Fingerprint({ address, moment }: { address: string; moment: number }) {
  const [text, setText] = useState('…')
  useEffect(() => {
    const question = { open: address, aside: true, until: moment, without: 2 ** 31 - 1 }
    const timer = setTimeout(() => ask(question).then((r) => setText(r.fingerprint), (e) => setText(e.message)), 150)
    return () => clearTimeout(timer)
  }, [])
  return <p>It prints the same fingerprint, a hash of all messages, disk writes and responses: <code class="fingerprint">{text}</code></p>
}
