/**
 * Runs `churn` on a node, prints its events, and kills itself at a given moment of some background work. Started by `kills.sim.ts`.
 *
 *   churn-until-killed.ts <work> <moment> <count> <seed> <folder> <the disks as JSON>
 */

import { type Change, PLACE_PREFIX } from '../../../src/embedded/store/block-index.ts'
import { churn, forest, SMALL_TABLES, startNode } from './churn.ts'
import { type Call, killAt } from './kill-points.ts'

const calledIn = (file: string) => (call: Call) => call.stack.includes(`/store/${file}:`)

/** Only a collection deletes locations, as long as no block is lost. */
const deletesLocations = ({ name, args }: Call): boolean =>
  name === 'write' && (args[0] as Change[]).some(({ type, key }) => type === 'del' && key.startsWith(PLACE_PREFIX))

const changesCounts = ({ name, args }: Call): boolean =>
  name === 'write' && (args[0] as Change[]).some(({ key }) => key.startsWith('/count/'))

/** `churn` causes collections, compactions and counting without end. The other two kinds of work are there from the start, and `churn` waits until they have begun. */
const WORKS = {
  collection: { isOfWork: deletesLocations, isFirst: () => true, isCaused: true },
  compaction: { isOfWork: calledIn('compaction.ts'), isFirst: ({ name }: Call) => name === 'add', isCaused: true },
  counting: { isOfWork: changesCounts, isFirst: () => true, isCaused: true },
  migration: { isOfWork: calledIn('pack-sealer.ts'), isFirst: () => true, isCaused: false },
  emptying: { isOfWork: calledIn('pack-moves.ts'), isFirst: () => true, isCaused: false }
}

export type Work = keyof typeof WORKS

const [work, moment, count, seed, folder, disks] = process.argv.slice(2) as [
  Work,
  string,
  string,
  string,
  string,
  string
]
const print = (line: string): void => void process.stdout.write(`${line}\n`)
const begun = Promise.withResolvers<void>()
killAt({ ...WORKS[work], moment, count: Number(count), onFirst: begun.resolve, onKill: () => print('killed') })
const ipfs = await startNode(folder, 0, {}, { disks: JSON.parse(disks) }, undefined, SMALL_TABLES)
if (!WORKS[work].isCaused) await begun.promise
await churn(ipfs, forest(1), Number(seed), new AbortController().signal, (event, cid) => print(`${event} ${cid}`))
