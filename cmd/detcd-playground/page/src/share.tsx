// The button that copies the current URL.
import { useEffect, useState } from 'preact/hooks'
import { wholeAddress } from './address'
import { showPanel } from './choice'
import { here } from './player'

export function Share() {
  const [copied, setCopied] = useState(false)
  useEffect(() => {
    const timer = setTimeout(() => setCopied(false), 3000)
    return () => clearTimeout(timer)
  }, [copied])
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(wholeAddress(here()))
      setCopied(true)
    } catch {
      showPanel('Replay') // plain HTTP has no clipboard API; that panel shows the URL
    }
  }
  return (
    <button class="share" title="Copy a link to this run at the current time" onClick={copy}>
      <span aria-live="polite">{copied ? 'Link copied' : 'Share'}</span>
    </button>
  )
}
