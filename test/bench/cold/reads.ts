/** The rows that read through the gateway of the first peer. They share a cluster: each is measured cold, and then each again. */

import { statSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { pinnedEverywhere } from '../cluster/measures.ts'
import { makeFile, makeFolder, scattered, withContentOf } from './inputs.ts'
import { nginxProgram, withNginx } from './limits.ts'
import { answersPerSecond, CONNECTIONS, download } from './load.ts'
import { add, megabytes, type Options, PATIENCE_MS, type Row, type Scenario, settle } from './scenario.ts'

const RANGE_BYTES = 65_536
const LOAD_SECONDS = 3

/** The whole file comes before its ranges, which would otherwise warm up its only request. */
export const readNames = ['gateway-files', 'gateway-whole', 'gateway-ranges'] as const
type ReadName = (typeof readNames)[number]

interface Read extends Row {
  /** The file or folder on disk. */
  readonly input: string
  /** @param path - of the input at the server */
  measure(url: string, path: string): Promise<number>
}

export function reads(names: readonly ReadName[], options: Options): Scenario {
  const chosen = readsOf(names, options)
  const inputs = [...new Set(chosen.map(({ input }) => input))]
  const measureTwice = async (url: string, paths: readonly string[], pause?: () => Promise<void>) => {
    const values: number[] = []
    for (const read of [...chosen, ...chosen]) {
      await pause?.()
      values.push(await read.measure(url, paths[inputs.indexOf(read.input)]!))
    }
    return values
  }
  const links = inputs.map((input, at) => {
    symlinkSync(input, join(options.scratch, `link-${at}`))
    return `/link-${at}`
  })
  const limit = { name: 'nginx', measure: () => withNginx(options.scratch, (url) => measureTwice(url, links)) }
  if (nginxProgram === undefined) console.log('  without nginx: it is not in PATH, and NGINX_BIN is not set')
  return {
    rows: [...chosen, ...chosen.map(({ what, unit }) => ({ what: `${what}, warm`, unit }))],
    measure: async (peers) => {
      const cids: string[] = []
      for (const input of inputs) cids.push(await add(peers, input, options))
      await pinnedEverywhere(peers.apis, cids, PATIENCE_MS)
      return await measureTwice(
        peers.gateways[0]!,
        cids.map((cid) => `/ipfs/${cid}`),
        () => settle(peers)
      )
    },
    ...(nginxProgram === undefined ? {} : { limit })
  }
}

function readsOf(names: readonly ReadName[], { short, scratch, file, files }: Options): readonly Read[] {
  const seconds = short ? 0.2 : LOAD_SECONDS
  let large = file
  return names.map((name) => {
    if (name === 'gateway-files') return smallFiles(join(scratch, 'folder'), files ?? (short ? 20 : 1_000), seconds)
    large ??= makeFile(join(scratch, 'file'), short ? 2e6 : 200e6)
    return name === 'gateway-whole' ? whole(large) : ranges(large, seconds)
  })
}

function smallFiles(input: string, count: number, seconds: number): Read {
  const files = makeFolder(input, count)
  return {
    what: `gateway-files: files of 10 KB by path, in a folder of ${count.toLocaleString('en')}, ${CONNECTIONS} connections`,
    unit: '/s',
    goal: 5,
    input,
    measure: (url, path) =>
      answersPerSecond(url, seconds, (asked) => {
        const { name, content } = files[scattered(asked, count)]!
        return { path: `${path}/${name}`, content }
      })
  }
}

function whole(input: string): Read {
  return {
    what: `gateway-whole: a file of ${megabytes(statSync(input).size)}`,
    unit: 'MB/s',
    goal: 1.2,
    input,
    measure: (url, path) =>
      withContentOf(input, async (content) => content.bytes / 1e6 / (await download(url, { path, content })))
  }
}

function ranges(input: string, seconds: number): Read {
  const { size } = statSync(input)
  if (size <= RANGE_BYTES) throw new Error(`${input} has ${size} bytes, too few for ranges of ${RANGE_BYTES}`)
  const rangeOf = (asked: number) => ({ at: scattered(asked, size - RANGE_BYTES), bytes: RANGE_BYTES })
  // The warm pass continues the sequence, because repeating a few thousand ranges would measure only a cache.
  const askedAt = new Map<string, number>()
  const next = (url: string): number => askedAt.set(url, (askedAt.get(url) ?? 0) + 1).get(url)!
  return {
    what: `gateway-ranges: random ranges of 64 KiB in a file of ${megabytes(size)}, ${CONNECTIONS} connections`,
    unit: '/s',
    goal: 4,
    input,
    measure: (url, path) =>
      withContentOf(input, (content) =>
        answersPerSecond(url, seconds, () => ({ path, content, range: rangeOf(next(url)) }))
      )
  }
}
