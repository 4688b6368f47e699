/**
 * Makes `pin/add` and `pin/update` wait for the content, because Kubo's clients take their success as proof that it is
 * stored. An owner's pins wait in `limited-parts.ts` instead. Used by `pin-commands.ts` and `storing.ts`.
 */

import { Backoff, Deadline, fallbackOn, pause, pauseOrThrow } from '@quorate/base'
import { type CidString, defaultPinOptions, type Pin, PinNotFoundError } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import { builtInBytes, parseCid, RAW } from '@quorate/ipfs/dag'
import type { ClusterPeer } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import type { CommandParts, ProxyCall } from './commands.ts'
import { walkMembers } from './walk-members.ts'

type WaitingCall = Pick<ProxyCall, 'signal' | 'allowance' | 'guard'>

/** The first and the longest interval at which a pending pin is polled. */
export const [FIRST_PAUSE_MS, LONGEST_PAUSE_MS] = [10, 500]
/** How long this peer searches for a root alone. The holders may reach nodes that this peer does not reach. */
const ROOT_SEARCH_MS = 60_000
/** How long holders may fail before the request does. A restarting holder cannot be asked for a moment. */
const FAILURE_MS = 10_000
/** The pause between two counts of the blocks is this many times as long as the last count took. */
const PAUSE_PER_COUNT = 10
/** A small block may link to a large dataset, which `block put` must not read. */
const SMALL_DAG_BLOCKS = 64

/** Whether a member has a block. */
export async function isHeld(peer: ClusterPeer, cid: CidString, { signal }: WaitingCall): Promise<boolean> {
  const [block] = await Array.fromAsync(peer.blocks.read('walk', [parseCid(cid)], signal))
  return block?.bytes !== undefined
}

/**
 * Waits until a member or the IPFS network has the first block of some content, for at most `ROOT_SEARCH_MS`. A request
 * for content that nobody has, which its caller gives up, thus changes nothing in the cluster.
 */
export async function awaitRoot(
  { peer, connector, owned }: CommandParts,
  cid: CidString,
  call: ProxyCall
): Promise<void> {
  if (owned !== undefined || builtInBytes(parseCid(cid)) !== undefined) return
  if (await isHeld(peer, cid, call)) return
  // If the CID is pinned already, its holders are searching for it, and it may be private.
  if ((await peer.pins.claims(cid, { signal: call.signal })).claims.length > 0) return
  const ended = new AbortController()
  using deadline = new Deadline(ROOT_SEARCH_MS, AbortSignal.any([call.signal, ended.signal]))
  const { signal } = deadline
  const end = (): void => ended.abort()
  // If the search fails, the holders try it, and report their own errors.
  connector.getBlock(cid, { signal }).then(end, end)
  try {
    while ((await pause(LONGEST_PAUSE_MS, signal)) && !(await isHeld(peer, cid, call)));
  } finally {
    end()
  }
  call.signal.throwIfAborted()
}

/**
 * Waits until a pin has its minimum number of copies.
 *
 * @param wasDirect - whether a direct pin has become recursive. A holder that lags still reports the direct pin
 * @throws {IpfsRequestError} if too many holders have failed
 */
export async function awaitCopies(
  { peer, owned }: CommandParts,
  cid: CidString,
  call: WaitingCall,
  wasDirect = false
): Promise<void> {
  if (owned !== undefined) return
  const { signal } = call
  const backoff = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
  for (let isFirst = true, hopefulAtMs = performance.now(); ; isFirst = false) {
    const verdict = await peer.copiesOf(cid, { signal })
    if (verdict.type === 'reached' && (!wasDirect || (await isComplete(peer, cid, call)))) return
    if (verdict.type !== 'failed') hopefulAtMs = performance.now()
    // An error of an earlier request must not fail this one.
    else if (isFirst) await peer.pins.recover(cid, { local: false }, { signal })
    else if (performance.now() > hopefulAtMs + FAILURE_MS)
      throw new IpfsRequestError(`pin: ${verdict.reason}. See quorate-ctl status ${cid}`)
    await pauseOrThrow(backoff.next(), signal)
  }
}

/**
 * Waits for the copies of a block that has just been pinned, and of its DAG if it is small and the members have
 * all of it. Otherwise the caller may send the blocks below it later, so that the pin cannot complete yet. The holders
 * then fetch the block alone, under the CID that names its bytes as a raw block. Their pin protects it from then on.
 */
export async function awaitBlockCopies(parts: CommandParts, pin: Pin, call: WaitingCall): Promise<void> {
  const { peer } = parts
  const { cid, replicationFactorMin, replicationFactorMax, allocations: userAllocations } = pin
  const { code, multihash } = parseCid(cid)
  if (code === RAW || (await isComplete(peer, cid, call, SMALL_DAG_BLOCKS))) return await awaitCopies(parts, cid, call)
  const raw = CID.createV1(RAW, multihash).toString()
  const copies = { replicationFactorMin, replicationFactorMax, userAllocations }
  const options = { ...defaultPinOptions, ...copies, private: pin.private === true }
  await using attempt = await peer.pins.attempt?.(raw, options, { signal: call.signal })
  if (attempt !== undefined) await awaitCopies(parts, raw, call)
}

/** Whether the members have every block of a DAG. It is false for a DAG of more than `maxBlocks`. */
async function isComplete(
  peer: ClusterPeer,
  cid: CidString,
  call: WaitingCall,
  maxBlocks = Infinity
): Promise<boolean> {
  let count = 0
  for await (const { isAbsent } of walkMembers(peer, [parseCid(cid)], call, { readsAll: true })) {
    if (isAbsent || ++count > maxBlocks) return false
    call.allowance?.advance?.()
  }
  return true
}

/** Whether a CID has a direct pin. */
export async function isDirect(peer: ClusterPeer, cid: CidString, { signal }: ProxyCall): Promise<boolean> {
  const found = await peer.pins.allocation(cid, 'local', { signal }).catch(fallbackOn(PinNotFoundError))
  return found?.pin.mode === 'direct'
}

/** Yields how many blocks of the DAGs the members know of, until `pinning` ends, and then its result. */
export async function* withProgress(
  peer: ClusterPeer,
  cids: readonly CidString[],
  pinning: () => Promise<object>,
  call: ProxyCall
): AsyncGenerator<object> {
  const ended = new AbortController()
  const end = (): void => ended.abort()
  const result = pinning()
  result.then(end, end)
  for (let pauseMs = LONGEST_PAUSE_MS; await pause(pauseMs, ended.signal); ) {
    const startMs = performance.now()
    let count = 0
    for await (const { isAbsent } of walkMembers(peer, cids.map(parseCid), call)) {
      if (ended.signal.aborted) return yield await result
      call.allowance?.advance?.()
      if (!isAbsent) count++
    }
    pauseMs = Math.max(LONGEST_PAUSE_MS, PAUSE_PER_COUNT * (performance.now() - startMs))
    yield { Progress: count }
  }
  yield await result
}
