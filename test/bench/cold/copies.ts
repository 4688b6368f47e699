/** The rows that add content and copy it to peers. After the measured time, each reads content back from the third peer. */

import { randomBytes } from 'node:crypto'
import { statSync } from 'node:fs'
import { join, sep } from 'node:path'
import { until } from '../../e2e/support/daemon.ts'
import { pinnedEverywhere, SMALL_AT_ONCE, secondsOf } from '../cluster/measures.ts'
import type { Peers } from '../cluster/peers.ts'
import { addFile, arePinned, inParallel, uploadOf } from '../cluster/requests.ts'
import { contentOf, filesIn, makeFile, makeTree, SMALL_FILE_BYTES, scattered, withContentOf } from './inputs.ts'
import { copyWithTar } from './limits.ts'
import { download } from './load.ts'
import { add, megabytes, type Options, PATIENCE_MS, type Scenario, settle } from './scenario.ts'

/** Of a tree. */
const CHECKED_FILES = 50

function tree(options: Options): Scenario {
  const { short, scratch } = options
  const input = options.tree ?? makeTree(join(scratch, 'tree'), short ? 40 : 4_355, short ? 500e3 : 52e6)
  const files = filesIn(input)
  if (files.length === 0) throw new Error(`${input} has no files`)
  const bytes = files.reduce((sum, file) => sum + statSync(join(input, file)).size, 0)
  const what = `tree: add -r of ${files.length.toLocaleString('en')} files, ${megabytes(bytes)}, until three peers hold them`
  return {
    rows: [{ what, unit: 's', goal: 3 }],
    measure: async (peers) => {
      const { cid, seconds } = await addEverywhere(peers, input, options)
      for (let count = 0; count < CHECKED_FILES; count++) {
        const file = files[scattered(count, files.length)]!
        await readBack(peers, [cid, ...file.split(sep).map(encodeURIComponent)].join('/'), join(input, file))
      }
      return [seconds]
    },
    limit: tarOf(input, options)
  }
}

function fill(name: string, goal: number, input: string, options: Options, withTree = false): Scenario {
  const { short, scratch } = options
  const more = withTree
    ? [options.tree ?? makeTree(join(scratch, 'tree'), short ? 40 : 4_355, short ? 500e3 : 52e6)]
    : []
  const what = `${name}: an empty third peer joins and fetches ${megabytes(statSync(input).size)}${withTree ? ' and a source tree' : ''}, counted from its start`
  return {
    rows: [{ what, unit: 's', goal }],
    withoutThird: true,
    measure: async (peers) => {
      const cid = await add(peers, input, options)
      const cids = [cid, ...(await Promise.all(more.map((folder) => add(peers, folder, options))))]
      await pinnedEverywhere(peers.apis.slice(0, 2), cids, PATIENCE_MS)
      await settle(peers)
      // The clock stops when the peer holds the file, which may be before it reports that it has joined.
      let hasFailed = false
      const isOver = () => hasFailed || arePinned(peers.apis[2]!, cids)
      const [seconds] = await Promise.all([
        secondsOf(() => until('the third peer holds the file', isOver, PATIENCE_MS)),
        peers.startThird().catch((error: unknown) => {
          hasFailed = true
          throw error
        })
      ])
      await readBack(peers, cid, input)
      return [seconds]
    },
    limit: tarOf(input, options)
  }
}

function firstFile(name: string, input: string, options: Options): Scenario {
  const what = `${name}: the first file of ${megabytes(statSync(input).size)} after the start, until three peers hold it`
  return {
    rows: [{ what, unit: 's', goal: 2 }],
    measure: async (peers) => {
      const { cid, seconds } = await addEverywhere(peers, input, options)
      await readBack(peers, cid, input)
      return [seconds]
    },
    limit: tarOf(input, options)
  }
}

/** Through the HTTP API, because a command for each file would measure the start of the command. */
function kuboSmallFiles({ short, files, cidVersion }: Options): Scenario {
  const count = files ?? (short ? 20 : 400)
  const what = `kubo-small-files: ${count.toLocaleString('en')} added files of 10 KB, ${SMALL_AT_ONCE} at a time`
  return {
    rows: [{ what, unit: '/s', goal: 1 }],
    withKubo: true,
    measure: async (peers) => {
      const contents = Array.from({ length: count }, () => randomBytes(SMALL_FILE_BYTES))
      await settle(peers)
      const startMs = performance.now()
      const cids = await inParallel(count, SMALL_AT_ONCE, (at) =>
        addFile(peers.apis[0]!, uploadOf(contents[at]!), '', cidVersion)
      )
      const rate = (1000 * count) / (performance.now() - startMs)
      await pinnedEverywhere(peers.apis, cids, PATIENCE_MS)
      for (const [at, cid] of cids.entries())
        await download(peers.gateways[2]!, { path: `/ipfs/${cid}`, content: contentOf(contents[at]!) })
      return [rate]
    }
  }
}

export const copies = {
  tree,
  fill: (options: Options) => fill('fill', 1, fileOf(options, 600e6), options),
  'fill-mixed': (options: Options) => fill('fill-mixed', 1, fileOf(options, 600e6), options, true),
  'fill-large': (options: Options) => fill('fill-large', 1.3, fileOf(options, 3e9), options),
  'first-file': (options: Options) => firstFile('first-file', fileOf(options, 60e6), options),
  'large-file': (options: Options) => firstFile('large-file', fileOf(options, 1e9), options),
  'kubo-small-files': kuboSmallFiles
}

const fileOf = ({ file, short, scratch }: Options, bytes: number): string =>
  file ?? makeFile(join(scratch, 'file'), short ? 2e6 : bytes)

const tarOf = (input: string, { scratch }: Options) => ({
  name: 'tar, one copy',
  measure: async () => [await copyWithTar(input, scratch)]
})

async function addEverywhere(peers: Peers, input: string, options: Options): Promise<{ cid: string; seconds: number }> {
  await settle(peers)
  const startMs = performance.now()
  const cid = await add(peers, input, options)
  await pinnedEverywhere(peers.apis, [cid], PATIENCE_MS)
  return { cid, seconds: (performance.now() - startMs) / 1000 }
}

function readBack({ gateways }: Peers, path: string, original: string): Promise<unknown> {
  return withContentOf(original, (content) => download(gateways[2]!, { path: `/ipfs/${path}`, content }))
}
