/**
 * Gives the embedded IPFS node the proof that it needs before it deletes blocks: which pins of the cluster are missing from its own list. The node asks at the
 * start of each garbage collection. This reads only, so it works on a full disk. Created by `agent/shared/peer.ts`.
 */

import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { AbortOptions } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import { exists, replaceFile } from '@quorate/base/disk'
import type { CidString, PeerIdString, Pin } from '@quorate/client/api'
import type { PinOwner, PinRoot } from '@quorate/ipfs'
import { lostPinsNoteIn } from '@quorate/ipfs'
import type { Kept, PinsetReader } from '../../ports.ts'
import { isStaged } from '../../state/imported-pins.ts'
import { concerns } from '../../tracker/decide.ts'

const PAGE_PINS = 1000
const CONCURRENT_QUESTIONS = 32

export interface WantedPinsComponents {
  readonly id: PeerIdString
  readonly clusterId: string
  readonly holdsPins: boolean
  readonly folders: { readonly ipfs: string; readonly imports: string }
  readonly pinset: Pick<PinsetReader, 'list'>
  /** Resolves once `pinset` has all changes that were committed before this peer started. @throws if no leader answers */
  readonly caughtUp: (options: AbortOptions) => Promise<void>
  /** Why a copy that is allocated to other peers must stay; undefined if they have theirs. */
  readonly reasonToKeep: (cid: CidString, signal: AbortSignal) => Promise<string | Kept | undefined>
  /** The removed pins whose content this peer keeps. */
  readonly keptPins: (signal: AbortSignal) => AsyncIterable<readonly PinRoot[]>
}

/** Each line is the ID of a cluster for which the node has stored blocks. */
const clustersFileIn = (folder: string): string => join(folder, 'clusters')

async function readClusters(folder: string): Promise<readonly string[]> {
  const file = clustersFileIn(folder)
  return (await exists(file)) ? (await readFile(file, 'utf8')).split('\n').filter((line) => line !== '') : []
}

/** Records that the node in `folder` stores blocks for this cluster. */
export async function noteCluster(folder: string, clusterId: string): Promise<void> {
  const known = await readClusters(folder)
  if (known.includes(clusterId)) return
  await replaceFile(clustersFileIn(folder), `${[...known, clusterId].join('\n')}\n`, { mode: 0o600 })
}

type Lacking = Parameters<PinOwner['missingPins']>[0]

const rootOf = ({ cid, mode }: Pin): PinRoot => ({ cid, mode })

export function createWantedPins(components: WantedPinsComponents): PinOwner['missingPins'] {
  const { id, holdsPins, folders, pinset, reasonToKeep } = components
  async function* pages(lacking: Lacking, signal: AbortSignal): AsyncGenerator<readonly PinRoot[]> {
    const isWanted = async (pin: Pin): Promise<boolean> =>
      (holdsPins && concerns(pin, id)) || (await reasonToKeep(pin.cid, signal)) !== undefined
    async function* compare(page: readonly Pin[]): AsyncGenerator<readonly PinRoot[]> {
      const answers = await lacking(page.map(rootOf))
      const lacked = page.filter((_pin, at) => answers[at])
      while (lacked.length > 0) {
        const some = lacked.splice(0, CONCURRENT_QUESTIONS)
        const wanted = await Promise.all(some.map(isWanted))
        yield some.filter((_pin, at) => wanted[at]).map(rootOf)
      }
    }
    const page: Pin[] = []
    for await (const pin of pinset.list({ signal })) {
      if (pin.type !== 'meta-pin' && page.push(pin) === PAGE_PINS) yield* compare(page.splice(0))
    }
    yield* compare(page)
    for await (const kept of components.keptPins(signal)) {
      const answers = await lacking(kept)
      yield kept.filter((_pin, at) => answers[at])
    }
  }
  return async function* (lacking, signal) {
    await assertComparable(components, signal)
    let count = 0
    for await (const page of pages(lacking, signal)) {
      count += page.length
      yield page
    }
    if (count === 0) await rm(lostPinsNoteIn(folders.ipfs), { force: true })
  }
}

/** @throws if the pinset may lack pins whose blocks the node has */
async function assertComparable(
  { clusterId, folders, caughtUp }: WantedPinsComponents,
  signal: AbortSignal
): Promise<void> {
  await caughtUp({ signal }).catch((cause: unknown) => {
    throw new Error(`no leader has confirmed the pinset since this peer started: ${errorMessage(cause)}`, { cause })
  })
  if (await isStaged(folders.imports)) throw new Error('the pins of `state import` are not in the cluster yet')
  const note = lostPinsNoteIn(folders.ipfs)
  if (!(await exists(note))) return
  const other = (await readClusters(folders.ipfs)).find((known) => known !== clusterId)
  if (other === undefined) return
  throw new Error(
    `the IPFS node has lost its list of pins, and has blocks of another cluster (${JSON.stringify(other)}). ` +
      `Pin the content that you want to keep, then delete the file ${note}`
  )
}
