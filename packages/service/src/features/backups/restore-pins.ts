/**
 * Restores pins together with their content. As in an upload, the blocks are stored in this peer's IPFS node, and are
 * protected from its garbage collection until the holders have their copies. No pin is committed before all blocks have
 * arrived. A line that stands for a tree of files is restored as that tree.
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
import { cidText, matchesCid, packCid, parseCid } from '@quorate/ipfs/dag'
import type { BackupState, RefusedUpload, TreesApi } from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import { UploadedDag } from '../../content/upload/uploaded-dag.ts'
import { type CopyCount, hasCopy, type ManyCopies } from '../../pins/copies/many-copies.ts'
import { holderIds, holdersOf } from '../../pins/holders.ts'
import { isEverywhere } from '../../pins/requests/pin-request.ts'
import { withoutLineage } from '../../state/pins/marks.ts'
import { erasedMessage } from '../../state/takedown/erase-ops.ts'
import type { Peer } from './needs.ts'
import { settlePrivacy } from './restored-privacy.ts'
import { withoutLink } from './restored-shares.ts'
import { commitSaved, findSaved, readLine, rootOfShard, type SavedPin, savedTreeOf } from './saved-pins.ts'

const PINS_PER_TURN = 128
const CONCURRENT_WALKS = 16
/**
 * If the pins that already exist have at most this many holders in total, all blocks are sent to each of these holders.
 */
const FEW_PEERS = 4
const LEFT_OUT_WITH_BYTES = 8

export interface RestorePinsComponents extends Pick<Peer, 'id' | 'pins' | 'members' | 'ipfsNodeOf' | 'denyList'> {
  readonly backupState: BackupState
  readonly connector: Pick<IpfsConnector, 'putBlocks' | 'getBlock' | 'embedded'>
  readonly manyCopies: ManyCopies
  readonly trees: Pick<TreesApi, 'restore' | 'restoresPublicly'>
  /**
   * Called for each erased block that the request contained. The blocks that it links to may have been stored, and need
   * to be cleaned up.
   */
  readonly onRefused?: ((refusal: RefusedUpload) => unknown) | undefined
}

export interface RestoreRequest {
  readonly lines: readonly string[]
  readonly blocks: AsyncIterable<{ readonly cid: CID; readonly bytes: Uint8Array }>
}

/** A pin from the request whose line was parsed successfully. */
interface Entry extends SavedPin {
  readonly at: number
  /** At first the saved pin. After the commit, the pin that the cluster has. */
  pin: Pin
  bytes?: number | undefined
  exists: boolean
  readonly note?: string | undefined
  readonly isLinkOff?: true
  /** The reason why the pin's content is incomplete. Undefined if it is complete. */
  gap?: string | undefined
  /**
   * True if the missing block was erased by the operators. Such a pin is refused even if incomplete pins are allowed.
   */
  isErased?: boolean
}

/** The erased blocks that were left out of a request. The bytes are kept only for the first few. */
type LeftOut = Map<CidString, Uint8Array | undefined>

export async function restorePins(
  parts: RestorePinsComponents,
  { lines, blocks }: RestoreRequest,
  query: RestoreQuery,
  signal: AbortSignal
): Promise<readonly RestoredPin[]> {
  const { backupState, connector, manyCopies } = parts
  const results: RestoredPin[] = []
  const read: Entry[] = []
  const left: LeftOut = new Map()
  // The erased blocks are reported when the request ends, because the blocks that they link to have arrived by then.
  await using _erasing = {
    async [Symbol.asyncDispose]() {
      for (const [cid, bytes] of left) await parts.onRefused?.({ cid, bytes })
    }
  }
  for (const [at, line] of lines.entries()) {
    if (at % PINS_PER_TURN === 0) await threadTurns.next()
    try {
      const saved = readLine(line)
      const erased = [saved.pin.cid, rootOfShard(saved.pin)].find((cid) => cid && isErased(parts, parseCid(cid)))
      if (erased === undefined) read.push({ at, ...saved, exists: false })
      else {
        results[at] = refused(erasedMessage(erased))
        left.set(erased, undefined)
      }
    } catch (error) {
      results[at] = refused(errorMessage(error))
    }
  }
  const asked = read.map(({ pin, owner }) => ({ cid: pin.cid, owner }))
  const found = await findSaved(backupState, asked, signal)
  const settled = await settlePrivacy(parts, read, found, query, signal)
  const isPublic = settled.length > 0 && settled.every((one) => one.isPublic)
  const entries: Entry[] = []
  const existing: (Pin | undefined)[] = []
  for (const [position, entry] of read.entries()) {
    const { pin, note, refusal = isPublic || connector.embedded ? undefined : WITH_KUBO } = settled[position]!
    if (refusal !== undefined) results[entry.at] = refused(refusal)
    else {
      const link = query.withShares ? undefined : await withoutLink(parts.pins, pin)
      entries.push({ ...entry, pin, note, ...link, exists: found[position] !== undefined })
      existing.push(found[position])
    }
  }
  if (entries.length === 0 && lines.length > 0) {
    // The caller reads the answer only when it has sent everything.
    for await (const _block of blocks) signal.throwIfAborted()
    return results
  }
  const nodes = await chooseReceivers(parts, entries, existing, isPublic, signal)

  const dag = new UploadedDag()
  const copyTo = { nodes, count: Math.min(1, nodes.length) }
  const { release } = await connector
    .putBlocks(noted(parts, blocks, dag, left), { signal, copyTo, isPublic })
    .catch((error: unknown) => {
      throw error instanceof IpfsRequestError && error.code === 'corrupt'
        ? new BadRequestError(error.message, { cause: error })
        : error
    })
  try {
    await findGaps(parts, entries, dag, signal)
    const trees = new Set(entries.filter(({ isTree, gap }) => isTree && gap === undefined))
    for (const entry of trees) results[entry.at] = await restoreTree(parts, entry, signal)
    const accepted = entries.filter((entry) => {
      const { at, gap, isErased } = entry
      if (trees.has(entry)) return false
      // A tree must have all its blocks. An incomplete one can only become an ordinary pin.
      if (entry.isTree) entry.pin = { ...withoutLineage(entry.pin), private: !savedTreeOf(entry).isPublic }
      if (gap === undefined || (query.allowIncomplete && isErased !== true)) return true
      results[at] = refused(gap)
      return false
    })
    const committed = await commitSaved(backupState, accepted, signal)
    const awaited: Entry[] = []
    for (const [position, entry] of accepted.entries()) {
      const result = committed[position]!
      if (result instanceof Error) results[entry.at] = refused(result.message)
      else {
        // Copies are awaited only if this request brought all the content. The cluster's pin may need more, for example
        // if another claimant pins the CID recursively.
        const isWhole = entry.gap === undefined && (result.pin.mode === entry.pin.mode || result.pin.mode === 'direct')
        Object.assign(entry, { pin: result.pin, exists: !result.isNew })
        const note = entry.gap === undefined ? (entry.note ?? '') : WITHOUT_CONTENT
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
    for (const { at, isLinkOff } of accepted) if (isLinkOff) results[at] = { ...results[at]!, isLinkOff }
    return results
  } finally {
    release()
  }
}

async function restoreTree(
  { trees }: RestorePinsComponents,
  saved: SavedPin,
  signal: AbortSignal
): Promise<RestoredPin> {
  try {
    return await trees.restore(savedTreeOf(saved), signal)
  } catch (error) {
    signal.throwIfAborted()
    return refused(`cannot restore the tree of files: ${errorMessage(error)}`)
  }
}

const WITHOUT_CONTENT = 'pinned without all of its content, because the backup lacks some'

const WITH_KUBO =
  'it is private, and this peer uses Kubo, which cannot withhold blocks. Restore it through a peer with the embedded IPFS node'

const refused = (note: string): RestoredPin => ({ outcome: 'refused', note })

function withCopies({ outcome, note: earlier }: RestoredPin, count: CopyCount): RestoredPin {
  const { pin, copies, wanted, cause } = count
  if (!hasCopy(count)) return refused(`it is pinned, but no peer has stored it yet. Restore it again: ${cause}`)
  if (copies < wanted) return { outcome, note: `pinned with only ${copies} of ${wanted} copies so far: ${cause}` }
  const min = pin.replicationFactorMin
  const note = `pinned with ${wanted} of the ${min} copies that it asks for, because no more peers can hold it`
  return { outcome, note: wanted < min ? note : earlier }
}

/**
 * Chooses the IPFS nodes to which all blocks are forwarded as they arrive. The other holders fetch what they need after
 * the pins are committed. If the request has only one new pin, that pin may be large, so it is allocated here in
 * advance.
 */
async function chooseReceivers(
  { members, pins, ipfsNodeOf, id }: RestorePinsComponents,
  entries: readonly Entry[],
  existing: readonly (Pin | undefined)[],
  isPublic: boolean,
  signal: AbortSignal
): Promise<readonly PeerIdString[]> {
  const all = holderIds(members)
  const [first] = entries
  let peers: readonly PeerIdString[] = []
  const isOnAll = (pin: Pin): boolean => isEverywhere(pin) || pin.replicationFactorMax >= all.length
  if (entries.every(({ pin }, at) => isOnAll(existing[at] ?? pin))) peers = all
  else if (entries.length === 1 && first?.exists === false) {
    const options = { ...first.pin, userAllocations: first.pin.allocations }
    // If the pin cannot be allocated here, `BackupState.restorePins` handles that later.
    peers = (await pins.plan(options, { signal }).catch(() => undefined))?.allocations ?? []
    if (peers.length > 0) first.pin = { ...first.pin, allocations: peers }
  } else {
    // The blocks are pushed to the holders of existing pins, because a holder that has failed to find a block retries
    // only after a pause.
    const holders = new Set(existing.flatMap((pin) => (pin === undefined ? [] : holdersOf(pin, members))))
    if (holders.size <= FEW_PEERS) peers = [...holders]
  }
  // A storing member fetches private content only once it is allocated there.
  const storing = new Set(members.list().flatMap((member) => (member.storing && !isPublic ? member.id : [])))
  return peers.flatMap((peer) => (peer === id || storing.has(peer) ? undefined : ipfsNodeOf(peer)) ?? [])
}

const isErased = ({ denyList }: RestorePinsComponents, cid: CID): boolean => denyList.get().block(cid) === 'erased'

/**
 * Passes the blocks on and records them in `dag`. Erased blocks are skipped and recorded in `left`, so that the other
 * pins of the request can still be restored.
 */
async function* noted(
  parts: RestorePinsComponents,
  blocks: RestoreRequest['blocks'],
  dag: UploadedDag,
  left: LeftOut
): AsyncGenerator<IpfsBlock> {
  for await (const { cid, bytes } of blocks) {
    if (isErased(parts, cid)) {
      left.set(
        cidText(cid),
        left.size < LEFT_OUT_WITH_BYTES && matchesCid(cid, bytes) ? Uint8Array.from(bytes) : undefined
      )
      continue
    }
    dag.add(cid, bytes)
    // Small blocks share a buffer with other blocks. The connector copies such blocks instead of transferring the
    // buffer.
    yield { cid: cidText(cid), packedCid: packCid(cid), bytes, isTransferable: true }
  }
}

/** Notes which entries lack content, and corrects the sizes of the owners' direct pins. */
async function findGaps(
  parts: RestorePinsComponents,
  entries: readonly Entry[],
  dag: UploadedDag,
  signal: AbortSignal
): Promise<void> {
  const open = entries.filter(({ pin }) => pin.type !== 'meta-pin').values()
  const check = async (): Promise<void> => {
    let count = 0
    for (const entry of open) {
      if (++count % PINS_PER_TURN === 0) await threadTurns.next()
      try {
        const missing = await dag.findMissing(entry.pin, parts.connector, { signal })
        entry.isErased = missing !== undefined && isErased(parts, missing)
        entry.gap = entry.isErased
          ? `it contains ${missing}, which the operators have erased`
          : missing && `its content is not complete: block ${missing} is missing`
        if (missing !== undefined || entry.owner === undefined || entry.pin.mode !== 'direct') continue
        // A direct pin counts only its root block towards the quota. The backup may state the size of the whole DAG,
        // for example if the owner's trash had a recursive pin of the same CID.
        const root = await parts.connector.getBlock(entry.pin.cid, { signal, isLocal: true }).catch(() => undefined)
        entry.bytes = root?.length ?? entry.bytes
      } catch (error) {
        signal.throwIfAborted()
        if (asError(error).name === 'IpfsUnavailableError') throw error
        entry.gap = `its content cannot be read: ${errorMessage(error)}`
      }
    }
  }
  await Promise.all(Array.from({ length: CONCURRENT_WALKS }, check))
}
