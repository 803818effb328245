// How to see the same again: in another browser, or natively.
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
  if (playing.value) return <p class="dim">Pause, and this shows the address of the moment.</p>
  const { moment, without } = here(), address = writeAddress(here())
  return (
    <>
      <p>The address holds the seed, all that you did, and this moment. Whoever opens it sees the same.</p>
      <Command title="Address" text={wholeAddress(here())} />
      {without ? <><h2>What this build lacks</h2><pre tabIndex={0}>{run.value.patch}</pre></> : (
        <>
          <Command title="The same natively, in a clone of detcd" text={`go run ./cmd/detcd-playground replay '${address}'`} />
          <Fingerprint key={address} address={address} moment={moment!} />
        </>
      )}
    </>
  )
}

/** The simulator is past the moment, so it makes the run once more, when the moment stays. */
function Fingerprint({ address, moment }: { address: string; moment: number }) {
  const [text, setText] = useState('…')
  useEffect(() => {
    const question = { open: address, aside: true, until: moment, without: 2 ** 31 - 1 }
    const timer = setTimeout(() => ask(question).then((r) => setText(r.fingerprint), (e) => setText(e.message)), 150)
    return () => clearTimeout(timer)
  }, [])
  return <p>It prints the same hash of every message, disk write and answer: <code class="fingerprint">{text}</code></p>
}
