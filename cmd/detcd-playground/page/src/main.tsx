// The playground's layout: captions, cluster, side panel and timeline.
import { render } from 'preact'
import { readAddress } from './address'
import { panel, panels } from './choice'
import { Clients } from './clients'
import { Cluster, Legend } from './cluster'
import { Console } from './console'
import { MemberPanel } from './member'
import { failure, open, run, tick } from './player'
import { Replay } from './replay'
import { load } from './simulator'
import { Failure, Header, type Scene, scenes, Story, usualScene } from './story'
import { onKey, Timeline } from './timeline'
import { Why } from './why'
import './style.css'

const contents = { Clients, Member: MemberPanel, Trace: Why, Console, Replay }

function Panel() {
  const Content = contents[panel.value]
  return (
    <aside class={panel.value === 'Console' || panel.value === 'Trace' ? 'wide' : ''}>
      <nav aria-label="Panels">
        {panels.map((name) => <button aria-pressed={name === panel.value} onClick={() => { panel.value = name }}>{name}</button>)}
      </nav>
      <section id="panel" aria-label={panel.value} tabIndex={-1}><Content /></section>
    </aside>
  )
}

function Page() {
  if (failure.value) return <Failure />
  return <><Header /><Story /><main><Cluster /><Legend /></main><Panel /><Timeline /></>
}

function openAddress() {
  try {
    void open(readAddress(location.href, usualScene()))
  } catch (e) {
    void open({ scene: '', plan: [] }, (e as Error).message)
  }
}

let drawn = 0
function draw(time: number) {
  requestAnimationFrame(draw)
  tick(time - drawn)
  drawn = time
}

openAddress()
load<Scene[]>('scenes').then((all) => { scenes.value = all }, (e) => { run.value.error.value = e.message })
addEventListener('popstate', openAddress)
addEventListener('keydown', onKey)
render(<Page />, document.getElementById('page')!)
requestAnimationFrame(draw)
