/** A peer or a Kubo daemon whose store is filled with numbered files. Used by the benchmarks of this folder. */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { blockCountOf, SHAPES } from '../../../packages/ipfs/test/bench/numbered-files.ts'
import { Daemon, freePort, run } from '../../e2e/support/daemon.ts'
import { initKubo } from '../cluster/kubo.ts'
import { Programs } from '../cluster/programs.ts'
import { pinMany, post } from '../cluster/requests.ts'

export const PATIENCE_MS = 3_600_000
export const FILE_BLOCKS = blockCountOf(SHAPES.small)
const PINS_PER_REQUEST = 50_000
const FILL = fileURLToPath(new URL('../../../packages/ipfs/test/bench/fill.ts', import.meta.url))

export interface FilledNode extends AsyncDisposable {
  readonly name: string
  /** The number of small files. */
  readonly files: number
  readonly gateway: string
  /** Resolves to the process ID when it says that it is ready. */
  start(env?: NodeJS.ProcessEnv): Promise<number>
  /** Collects garbage. Resolves to the number of deleted blocks. */
  collect(): Promise<number>
}

export interface FilledPeer extends FilledNode {
  readonly daemon: Daemon
  /** Of the pins, in the order of their files. The small files are first. */
  readonly roots: readonly string[]
}

async function must(command: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  const { code, stdout, stderr } = await run(command, [], { env, timeoutMs: PATIENCE_MS })
  if (code !== 0) throw new Error(`${command.join(' ')} ended with ${code}: ${stderr}`)
  return stdout
}

export const fill = (...words: readonly (string | number)[]): Promise<string> =>
  must([process.execPath, '--conditions=quorate-source', FILL, ...words.map(String)])

/** A stopped peer that has run before. */
export async function fillPeer(
  content:
    | { readonly files: number; readonly largeFiles?: number }
    | { readonly packs: number }
    | { readonly pins: number }
): Promise<FilledPeer> {
  const port = await freePort()
  const daemon = await Daemon.init({
    name: 'peer',
    env: { CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`, CLUSTER_EMBEDDED_STORAGEMAX: '1TB' }
  })
  try {
    const folder = join(daemon.folder, 'ipfs')
    await (await daemon.start().ready()).stop()
    const printed = await ('files' in content
      ? fill('store', folder, content.files, content.largeFiles ?? 0)
      : 'packs' in content
        ? fill('packs', folder, content.packs)
        : fill('pins', folder, content.pins))
    const roots = printed.split('\n').slice(0, -1)
    if (roots.length > 0) await pinAll(daemon, roots)
    return {
      name: 'Quorate',
      files: 'files' in content ? content.files : 0,
      gateway: `http://127.0.0.1:${port}`,
      daemon,
      roots,
      start: async (env) => (await daemon.start([], env).ready(PATIENCE_MS)).pid!,
      collect: async () => {
        const answer = JSON.parse(await post(`${daemon.api}/ipfs/gc?local=true`)) as {
          peer_map: Record<string, { keys?: unknown[] | null; error?: string }>
        }
        const { keys, error } = answer.peer_map[daemon.id]!
        if (error) throw new Error(`The collection failed: ${error}`)
        return keys?.length ?? 0
      },
      [Symbol.asyncDispose]: async () => {
        await daemon.stop('SIGKILL')
        // Node's own removal needs much longer for a million files.
        await must(['rm', '-rf', daemon.folder])
      }
    }
  } catch (error) {
    await daemon.remove()
    throw error
  }
}

async function pinAll(daemon: Daemon, roots: readonly string[]): Promise<void> {
  await daemon.start().ready(PATIENCE_MS)
  for (let at = 0; at < roots.length; at += PINS_PER_REQUEST) {
    if (!(await pinMany(daemon.api, roots.slice(at, at + PINS_PER_REQUEST))))
      throw new Error('The peer cannot pin many CIDs in one request')
  }
  await daemon.stop()
}

/** Undefined if Kubo is missing. */
export async function fillKubo(files: number): Promise<FilledNode | undefined> {
  const programs = await Programs.find(['ipfs'], 'Kubo')
  if (programs === undefined) return undefined
  try {
    const [path, car] = [join(programs.folder, 'kubo'), join(programs.folder, 'content.car')]
    const kubo = await initKubo(programs, path)
    await fill('car', car, files)
    await must([programs.pathOf('ipfs'), '--offline', 'dag', 'import', car], kubo.env)
    await rm(car)
    return {
      name: 'Kubo',
      files,
      gateway: kubo.gateway,
      start: () => kubo.start([]).then(() => programs.pids[0]!),
      collect: async () => {
        const answer = await post(`http://127.0.0.1:${kubo.api.split('/').at(-1)}/api/v0/repo/gc`)
        if (answer.includes('"Error"')) throw new Error(`The collection failed: ${answer.slice(-500)}`)
        return answer.split('\n').length - 1
      },
      [Symbol.asyncDispose]: () => programs.stop()
    }
  } catch (error) {
    await programs.stop()
    throw error
  }
}
