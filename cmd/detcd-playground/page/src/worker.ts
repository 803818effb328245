// Runs the simulator's js build, and passes it the page's requests.

declare const Go: new () => { importObject: WebAssembly.Imports; run(instance: WebAssembly.Instance): void }
declare function detcdAsk(question: string): string

async function start(page: string) {
  // The program is gzipped, as few static hosts would compress it.
  const [response] = await Promise.all([
    fetch(new URL('simulator.bin', page)),
    import(/* @vite-ignore */ new URL('wasm_exec.js', page).href),
  ])
  if (!response.ok) throw new Error(`simulator.bin failed to load (${response.status})`)
  const program = new Response(response.body!.pipeThrough(new DecompressionStream('gzip')), {
    headers: { 'Content-Type': 'application/wasm' },
  })
  const go = new Go()
  go.run((await WebAssembly.instantiateStreaming(program, go.importObject)).instance)
}

let started: Promise<void> | undefined

onmessage = async ({ data }: MessageEvent<{ page: string; question: string }>) => {
  try {
    await (started ??= start(data.page))
    const answer = detcdAsk(data.question)
    if (!answer) throw new Error('it exited')
    postMessage(answer)
  } catch (error) {
    postMessage(JSON.stringify({ error: `The simulator failed: ${error}. Reload the page.` }))
  }
}
