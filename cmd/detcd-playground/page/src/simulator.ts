// Access to the simulator's web worker, and to the page's data files.
import type { Reel } from './film'

/** main_js.go documents the fields. */
export interface Question { open?: string; aside?: boolean; add?: string; until: number; without: number }

let worker: Worker | undefined
const waiting: ((answer: string) => void)[] = []

function start(): Worker {
  const started = new Worker(new URL('./worker.ts', import.meta.url), { type: 'module' })
  started.onmessage = (m) => waiting.shift()?.(m.data)
  started.onerror = () => {
    worker = undefined
    for (const answer of waiting.splice(0)) answer('{"error": "The simulator exited. Reload the page."}')
  }
  return started
}

/** Responses arrive in request order. The first request loads the simulator. */
export async function ask(question: Question): Promise<Reel> {
  worker ??= start()
  worker.postMessage({ page: document.baseURI, question: JSON.stringify(question) })
  const answer = JSON.parse(await new Promise<string>((resolve) => waiting.push(resolve)))
  if (answer.error) throw new Error(answer.error)
  return answer
}

export async function load<T>(name: string): Promise<T> {
  const response = await fetch(`./${encodeURIComponent(name)}.json`)
  if (!response.ok) throw new Error(`${name}.json failed to load (${response.status}).`)
  return response.json()
}
