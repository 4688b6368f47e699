/**
 * What the probes call. Each probe has a byte in the file `QUORATE_HITS`, which it writes when it first runs. V8's own
 * coverage is written at the exit of a process, and the tests kill most of their daemons.
 */

interface Recorder {
  readonly $hits: Uint8Array
  readonly $hit: (probe: number) => void
}

function open(path: string | undefined): Recorder {
  const { openSync, readFileSync, writeSync } = process.getBuiltinModule('node:fs')
  try {
    const [$hits, file] = [readFileSync(path!), openSync(path!, 'r+')]
    return { $hits, $hit: (probe) => void writeSync(file, $hits.fill(1, probe, probe + 1), probe, 1, probe) }
  } catch {
    // This process has not inherited the variable, or belongs to another user. It does not count.
    return { $hits: new Uint8Array(), $hit: () => undefined }
  }
}

// Simulated processes share the recorder of their test, which has the real functions for files.
const shared = globalThis as { quorateRecorder?: Recorder }
shared.quorateRecorder ??= open(process.env.QUORATE_HITS)

export const { $hit, $hits } = shared.quorateRecorder
