/**
 * Fills the pinset of a peer that is stopped, by `state import`. The content of the pins is to be held by a peer that does not exist, so the IPFS nodes
 * have nothing to do. The cluster must run with `disable_repinning`, or else it moves the pins to other peers.
 */

import { createWriteStream } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { absentCid } from './content.ts'
import { type Daemon, run } from './daemon.ts'

export const ABSENT_PEER = '12D3KooWQYV9dGMFoRzNStwpXztXaBUjtPqi6aU76ZgUriHhKust'
/** For `initPeers` and `Daemon.init`. */
export const withoutRepair: NodeJS.ProcessEnv = { CLUSTER_DISABLEREPINNING: 'true' }

/** Loaded into the command. */
const REPORT_CPU = `process.on('exit', () => {
  const { user, system } = process.cpuUsage()
  console.error('processor time: ' + (user + system) / 1e6 + ' s')
})`

interface PinsImport {
  /** As the command reports it. */
  readonly seconds: number
  /** The processor time of the command. */
  readonly cpuSeconds: number
  readonly fileBytes: number
}

export async function importPins(daemon: Daemon, count: number): Promise<PinsImport> {
  const file = join(daemon.folder, 'pins.json')
  const output = createWriteStream(file)
  await pipeline(Readable.from(lines(count)), output)
  const args = ['--config', daemon.folder, 'state', 'import', '--force', file]
  const [program, ...words] = daemon.programs.service
  const command = [program!, `--import=data:text/javascript,${encodeURIComponent(REPORT_CPU)}`, ...words]
  const { code, stderr } = await run(command, args, { timeoutMs: 3_600_000 })
  const [seconds, cpuSeconds] = [/ pins read in ([\d.]+) s/, /processor time: ([\d.]+) s/].map((pattern) =>
    Number(pattern.exec(stderr)?.[1])
  )
  if (code !== 0 || !(seconds! >= 0)) throw new Error(`The import ended with ${code}: ${stderr}`)
  await rm(file)
  return { seconds: seconds!, cpuSeconds: cpuSeconds!, fileBytes: output.bytesWritten }
}

/** As `state export` writes them. */
function* lines(count: number): Generator<string> {
  for (let number = 0; number < count; number++) {
    yield `${JSON.stringify({
      replication_factor_min: 1,
      replication_factor_max: 1,
      name: `pin ${number}`,
      mode: 'recursive',
      shard_size: 0,
      user_allocations: null,
      expire_at: '0001-01-01T00:00:00Z',
      metadata: {},
      pin_update: null,
      origins: [],
      cid: absentCid(),
      type: 'pin',
      allocations: [ABSENT_PEER],
      max_depth: -1,
      reference: null,
      timestamp: '2026-01-02T03:04:05Z'
    })}\n`
  }
}
