// The displayed run: its address, and its film, which the simulator extends on demand.
import { batch, signal } from '@preact/signals'
import { type Address, planUpTo, typedLine, writeAddress } from './address'
import { Film, type Reel } from './film'
import { ask, load } from './simulator'

export class Run {
  private film = new Film()
  private readonly changes = signal(0)
  /** The error that stopped the run. */
  readonly error = signal('')
  /** The bugs of a recorded build. */
  patch = ''
  /** Whether the simulator has this run's plan, except for the lines in toAdd. */
  private opened = false
  private toAdd: string[] = []
  /** The latest time requested from the simulator. */
  private asked = 0
  private asking?: Promise<void>
  private closed = false

  constructor(public address: Address) {}

  /** The film. Components that read it rerender when it grows. */
  get shown(): Film {
    this.changes.value
    return this.film
  }

  get canGrow(): boolean { return !this.address.without && !this.film.over && !this.error.value && !this.closed }

  /** Releases the simulator for another run. */
  close() { this.closed = true }

  /** Loads the recording, if there is one of this run. */
  async loadRecording() {
    const { scene, plan, without } = this.address
    if (!without && (scene !== 'opening' || plan.length)) return
    await this.reporting(async () => {
      const recording = await load<{ reel: Reel; patch?: string }>(`recorded-${scene}`)
      this.patch = recording.patch ?? ''
      this.film.add(recording.reel)
    })
  }

  /** Extends the film up to a time, if possible. */
  async reach(time: number) {
    while (this.canGrow && this.film.until < time) await this.grow(time)
  }

  /** Requests the film up to a time, unless a request is pending. */
  grow(time: number): Promise<void> {
    return this.asking ??= this.reporting(async () => {
      const { film, opened } = this
      const add = this.toAdd.splice(0).join('\n')
      this.opened = true
      this.asked = Math.max(Math.ceil(time), film.until)
      const part = { until: this.asked, without: film.length }
      // If the film is cut meanwhile, the response goes to the old one.
      film.add(await ask(opened ? { add, ...part } : { open: writeAddress(this.address), ...part }))
    }).finally(() => { this.asking = undefined })
  }

  /**
   * Types lines, and returns their time. The simulator runs slightly ahead of the display. If it is
   * within slack, they are typed at its time. Otherwise the run is replayed with the new input.
   */
  type(terminal: string, lines: string[], time: number, slack: number): number {
    const plan = planUpTo(this.address.plan, time)
    const continues = this.opened && !this.film.over && plan.length === this.address.plan.length
    if (continues && this.asked - time <= slack) {
      time = Math.max(time, this.asked)
    } else {
      time = Math.min(time, this.film.until)
      this.film = this.film.cut(time)
      this.opened = false
    }
    const typed = lines.map((line) => typedLine(time, terminal, line))
    this.toAdd.push(...typed)
    this.address = { ...this.address, plan: [...plan, ...typed] }
    this.changes.value++
    return time
  }

  private async reporting(work: () => Promise<void>) {
    const error = await work().then(() => '', (e: Error) => e.message)
    batch(() => {
      this.error.value ||= error
      this.changes.value++
    })
  }
}
