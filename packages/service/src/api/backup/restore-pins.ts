/**
 * Restores pins with their content. The blocks are stored in this peer's IPFS node, as those of an upload are, and are safe from its garbage collection
 * until the holders have their copies. No pin is committed before all blocks have arrived.
 */

import { asError, errorMessage, threadTurns } from '@quorate/base'
import {
  BadRequestError,
  type CidString,
  type PeerIdString,
  type Pin,
  type RestoredPin,
  type RestoreQuery
} from '@quorate/client/api'
import { type IpfsBlock, type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import { cidText, packCid } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { isEverywhere } from '../../pins/requests/pin-request.ts'
import { holderIds, holdersOf } from '../../pins/upload/copies.ts'
import { UploadedDag } from '../../pins/upload/uploaded-dag.ts'
import type { BackupState, Members, Pins } from '../../ports.ts'
import { type CopyCount, hasCopy, type ManyCopies } from './many-copies.ts'
import { commitSaved, findSaved, readLine, type SavedPin } from './saved-pins.ts'

const PINS_PER_TURN = 128
const CONCURRENT_WALKS = 16
/** If the pins that exist have at most so many holders, each of them gets all blocks. */
const FEW_PEERS = 4

export interface RestorePinsComponents {
  readonly backupState: BackupState
  readonly pins: Pick<Pins, 'plan'>
  readonly members: Members
  readonly connector: Pick<IpfsConnector, 'putBlocks' | 'getBlock'>
  readonly manyCopies: ManyCopies
  /** The ID of a member's IPFS node; undefined if unknown. */
  readonly ipfsNodeOf: (peer: PeerIdString) => PeerIdString | undefined
  readonly self: PeerIdString
}

export interface RestoreRequest {
  readonly lines: readonly string[]
  readonly blocks: AsyncIterable<{ readonly cid: CID; readonly bytes: Uint8Array }>
}

/** A line of the request that can be read. */
interface Entry extends SavedPin {
  readonly at: number
  /** The pin of the cluster, if it has one. */
  pin: Pin
  exists: boolean
  /** Why its content is not complete. */
  gap?: string | undefined
}

export async function restorePins(
  parts: RestorePinsComponents,
  { lines, blocks }: RestoreRequest,
  { allowIncomplete }: RestoreQuery,
  signal: AbortSignal
): Promise<readonly RestoredPin[]> {
  const { backupState, connector, manyCopies } = parts
  const results: RestoredPin[] = []
  const entries: Entry[] = []
  for (const [at, line] of lines.entries()) {
    if (at % PINS_PER_TURN === 0) await threadTurns.next()
    try {
      entries.push({ at, ...readLine(line), exists: false })
    } catch (error) {
      results[at] = refused(errorMessage(error))
    }
  }
  const asked = entries.map(({ pin, owner }) => ({ cid: pin.cid, owner }))
  const existing = await findSaved(backupState, asked, signal)
  for (const [at, entry] of entries.entries()) entry.exists = existing[at] !== undefined
  const nodes = await chooseReceivers(parts, entries, existing, signal)

  const dag = new UploadedDag()
  const copyTo = { nodes, count: Math.min(1, nodes.length) }
  const { release } = await connector.putBlocks(noted(blocks, dag), { signal, copyTo }).catch((error: unknown) => {
    throw error instanceof IpfsRequestError && error.code === 'corrupt'
      ? new BadRequestError(error.message, { cause: error })
      : error
  })
  try {
    await findGaps(entries, dag, connector, signal)
    const accepted = entries.filter(({ at, gap }) => {
      if (gap !== undefined && !allowIncomplete) results[at] = refused(gap)
      return gap === undefined || allowIncomplete
    })
    const committed = await commitSaved(backupState, accepted, signal)
    const awaited: Entry[] = []
    for (const [position, entry] of accepted.entries()) {
      const result = committed[position]!
      if (result instanceof Error) results[entry.at] = refused(result.message)
      else {
        // The cluster's pin may need more content than this line, for example for another holder.
        const isWhole = entry.gap === undefined && (result.pin.mode === entry.pin.mode || result.pin.mode === 'direct')
        Object.assign(entry, { pin: result.pin, exists: !result.isNew })
        const note = entry.gap === undefined ? '' : WITHOUT_CONTENT
        results[entry.at] = { outcome: result.isNew ? 'restored' : 'present', note }
        if (isWhole && result.pin.type !== 'meta-pin') awaited.push(entry)
      }
    }
    const retried = new Set<CidString>(awaited.filter(({ exists }) => exists).map(({ pin }) => pin.cid))
    const counts = await manyCopies.wait(
      awaited.map(({ pin }) => pin),
      retried,
      signal
    )
    for (const [position, { at }] of awaited.entries()) results[at] = withCopies(results[at]!, counts[position]!)
    return results
  } finally {
    release()
  }
}

const WITHOUT_CONTENT = 'pinned without all of its content, because the backup lacks some'

const refused = (note: string): RestoredPin => ({ outcome: 'refused', note })

function withCopies({ outcome }: RestoredPin, count: CopyCount): RestoredPin {
  const { pin, copies, wanted, cause } = count
  if (!hasCopy(count)) return refused(`it is pinned, but no peer has stored it yet. Restore it again: ${cause}`)
  if (copies < wanted) return { outcome, note: `pinned with only ${copies} of ${wanted} copies so far: ${cause}` }
  const min = pin.replicationFactorMin
  const note = `pinned with ${wanted} of the ${min} copies that it asks for, because no more peers can hold it`
  return { outcome, note: wanted < min ? note : '' }
}

/**
 * Chooses the IPFS nodes that get all blocks while they arrive. The other holders fetch what they need when the pins are committed. A single new pin
 * is allocated here, because it may be large.
 */
async function chooseReceivers(
  { members, pins, ipfsNodeOf, self }: RestorePinsComponents,
  entries: readonly Entry[],
  existing: readonly (Pin | undefined)[],
  signal: AbortSignal
): Promise<readonly PeerIdString[]> {
  const all = holderIds(members)
  const [first] = entries
  let peers: readonly PeerIdString[] = []
  const isOnAll = (pin: Pin): boolean => isEverywhere(pin) || pin.replicationFactorMax >= all.length
  if (entries.every(({ pin }, at) => isOnAll(existing[at] ?? pin))) peers = all
  else if (entries.length === 1 && first?.exists === false) {
    const options = { ...first.pin, userAllocations: first.pin.allocations }
    // `restorePins` of the state deals with a pin that cannot be planned.
    peers = (await pins.plan(options, { signal }).catch(() => undefined))?.allocations ?? []
    if (peers.length > 0) first.pin = { ...first.pin, allocations: peers }
  } else {
    // A holder that has looked for a block in vain asks again only after a pause.
    const holders = new Set(existing.flatMap((pin) => (pin === undefined ? [] : holdersOf(pin, all))))
    if (holders.size <= FEW_PEERS) peers = [...holders]
  }
  return peers.flatMap((peer) => (peer === self ? undefined : ipfsNodeOf(peer)) ?? [])
}

async function* noted(blocks: RestoreRequest['blocks'], dag: UploadedDag): AsyncGenerator<IpfsBlock> {
  for await (const { cid, bytes } of blocks) {
    dag.add(cid, bytes)
    // Small blocks share their memory with others, and the connector copies these.
    yield { cid: cidText(cid), packedCid: packCid(cid), bytes, isTransferable: true }
  }
}

async function findGaps(
  entries: readonly Entry[],
  dag: UploadedDag,
  connector: RestorePinsComponents['connector'],
  signal: AbortSignal
): Promise<void> {
  const open = entries.filter(({ pin }) => pin.type !== 'meta-pin').values()
  const check = async (): Promise<void> => {
    let count = 0
    for (const entry of open) {
      if (++count % PINS_PER_TURN === 0) await threadTurns.next()
      try {
        const missing = await dag.findMissing(entry.pin, connector, { signal })
        entry.gap = missing && `its content is not complete: block ${missing} is missing`
      } catch (error) {
        signal.throwIfAborted()
        if (asError(error).name === 'IpfsUnavailableError') throw error
        entry.gap = `its content cannot be read: ${errorMessage(error)}`
      }
    }
  }
  await Promise.all(Array.from({ length: CONCURRENT_WALKS }, check))
}
