/**
 * Tells the embedded IPFS node which pins the cluster needs on this peer but are missing from the node's own list of
 * pins. The node's `deletion-gate.ts` asks for these pins at the start of each garbage collection. Answering writes to
 * no database, so it also works on a full disk. Used by `agent/shared/holder.ts`.
 */

import { type AbortOptions, errorMessage } from '@quorate/base'
import type { CidString, PeerIdString, Pin } from '@quorate/client/api'
import { type Embedder, noteCluster, type PinRoot } from '@quorate/ipfs'
import type { PinsetReader, Retention } from '@quorate/ports'
import { isStaged } from '../../state/import/imported-pins.ts'
import { concerns, type Peer } from '../tracker/decide.ts'

const PAGE_PINS = 1000
const CONCURRENT_QUESTIONS = 32

export interface WantedPinsComponents {
  readonly id: PeerIdString
  /** Returns this peer as a member. @default it may hold private content */
  readonly member?: () => Peer
  readonly clusterId: string
  readonly holdsPins: boolean
  readonly folders: { readonly ipfs: string; readonly imports: string }
  readonly pinset: Pick<PinsetReader, 'list'>
  /**
   * Resolves once a leader has confirmed `pinset` since this peer started.
   *
   * @throws if no leader responds
   */
  readonly caughtUp: (options: AbortOptions) => Promise<void>
  /** Returns why this peer must keep a copy that is not allocated to it, or undefined if the copy may be removed. */
  readonly reasonToKeep: (cid: CidString, signal: AbortSignal) => Promise<string | Retention | undefined>
  /** Lists the removed pins whose content this peer retains. */
  readonly keptPins: (signal: AbortSignal) => AsyncIterable<readonly PinRoot[]>
}

const rootOf = ({ cid, mode }: PinRoot): PinRoot => ({ cid, mode })

/** Creates the `missingPins` callback for the embedded IPFS node. */
export function createWantedPins(components: WantedPinsComponents): Embedder['missingPins'] {
  const { id, holdsPins, pinset, reasonToKeep } = components
  return async function* (lacking, signal) {
    await assertComparable(components, signal)
    const isWanted = async (pin: Pin): Promise<boolean> =>
      (holdsPins && concerns(pin, components.member?.() ?? id)) || (await reasonToKeep(pin.cid, signal)) !== undefined
    const isKept = async ({ cid }: PinRoot): Promise<boolean> => (await reasonToKeep(cid, signal)) !== undefined
    async function* compare<T extends PinRoot>(
      page: readonly T[],
      mustStay: (pin: T) => Promise<boolean>
    ): AsyncGenerator<readonly PinRoot[]> {
      const answers = await lacking(page.map(rootOf))
      const lacked = page.filter((_pin, at) => answers[at])
      while (lacked.length > 0) {
        const some = lacked.splice(0, CONCURRENT_QUESTIONS)
        const wanted = await Promise.all(some.map(mustStay))
        yield some.filter((_pin, at) => wanted[at]).map(rootOf)
      }
    }
    const page: Pin[] = []
    for await (const pin of pinset.list({ signal })) {
      if (pin.type !== 'meta-pin' && page.push(pin) === PAGE_PINS) yield* compare(page.splice(0), isWanted)
    }
    yield* compare(page, isWanted)
    for await (const kept of components.keptPins(signal)) yield* compare(kept, isKept)
  }
}

/**
 * Checks that the pinset is complete enough for garbage collection to rely on it.
 *
 * @throws if the pinset may be missing pins whose blocks the IPFS node stores
 */
async function assertComparable(
  { clusterId, folders, caughtUp }: WantedPinsComponents,
  signal: AbortSignal
): Promise<void> {
  await caughtUp({ signal }).catch((cause: unknown) => {
    throw new Error(`no leader has confirmed the pinset since this peer started: ${errorMessage(cause)}`, { cause })
  })
  if (await isStaged(folders.imports)) throw new Error('the pins of `state import` are not in the cluster yet')
  // Record this cluster in the node's folder. The node uses that record to detect whether it also stores blocks of
  // another cluster.
  await noteCluster(folders.ipfs, clusterId)
}
