/**
 * Implements `pin/ls` and `pin/verify`. Kubo calls the blocks below a recursive pin *indirect pins*. The pinset
 * contains only roots, so indirect pins are found by walking the DAGs in the members' blocks.
 */

import { Deadline, errorMessage } from '@quorate/base'
import { BadRequestError, type CidString, type Pin } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import { type Allowance, NodeSet, parseCid, unlimited } from '@quorate/ipfs/dag'
import type { ClusterPeer } from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import {
  type CommandParts,
  type Commands,
  command,
  FOR_READERS,
  jsonOfItems,
  type ProxyCall,
  type RawCall
} from './commands.ts'
import { flag, noEffect, text } from './options.ts'
import { cidsAt, isWhole, pinOf } from './pin-commands.ts'
import { absentBlock } from './reading.ts'
import { SEEN_BYTES, walkMembers } from './walk-members.ts'

const TYPES = ['direct', 'indirect', 'recursive', 'all']
/**
 * Limits on the scan for indirect pins when a request asks for all pin types. Such a request must still work with
 * millions of pins. The block limit is below the number of blocks that a request may read without sending anything (see
 * `http/src/read-budget.ts`).
 */
const MAX_SCANNED_BLOCKS = 30_000
const MAX_SCAN_MS = 5_000
const MAX_BAD_NODES = 1_000
/** Estimated memory of one CID string in a list. */
const LISTED_BYTES = 128

/**
 * The context of a scan over the pins. `onBlock` is called for each pin and each block, and can stop the scan by
 * throwing.
 */
type Scan = Pick<RawCall, 'signal' | 'allowance' | 'guard'> & { readonly onBlock?: () => void }

interface Listed {
  readonly cid: CidString
  readonly type: string
  readonly name?: string
}

/**
 * If `type` and `names` are not given, the list is the same as in IPFS Cluster: it has only the roots, with their
 * names.
 */
const PIN_LS_OPTIONS = {
  'type|t': text(),
  'quiet|q': noEffect,
  'name|n': text(''),
  'stream|s': flag(false),
  names: flag(true)
}
const PIN_VERIFY_OPTIONS = { verbose: flag(false), 'quiet|q': flag(false) }

export function pinListCommands({ peer, connector }: CommandParts): Commands {
  return {
    'pin/ls': command({
      ...FOR_READERS,
      args: ['ipfs-path?...'],
      options: PIN_LS_OPTIONS,
      async run(call) {
        const { type, name: part, names, stream } = call.options
        if (type !== undefined && !TYPES.includes(type))
          throw new BadRequestError(`invalid type '${type.slice(0, 40)}', must be one of {${TYPES.join(', ')}}`)
        const listed =
          call.args.length === 0
            ? listAll(peer, call, type, part)
            : await listNamed(peer, call, await cidsAt(connector, call), type ?? 'all')
        const fields = ({ type: Type, name }: Listed) => ({ Type, Name: ((names || part !== '') && name) || undefined })
        if (stream)
          return (async function* () {
            for await (const pin of listed) yield { Cid: call.cidText(pin.cid), ...fields(pin) }
          })()
        async function* keys(): AsyncGenerator<string> {
          for await (const pin of listed) {
            const { Type, Name = '' } = fields(pin)
            yield `"${call.cidText(pin.cid)}":${JSON.stringify({ Type, Name })}`
          }
        }
        return { json: jsonOfItems('{"Keys":{', keys(), '}}') }
      }
    }),
    'pin/verify': command({
      role: 'admin',
      // The argument is accepted because Python's ipfshttpclient always sends one. As in Kubo, it is ignored and all
      // pins are verified.
      args: ['path?...'],
      options: PIN_VERIFY_OPTIONS,
      async *run(call) {
        const { verbose, quiet } = call.options
        if (verbose && quiet)
          throw new BadRequestError('the --verbose and --quiet options can not be used at the same time')
        for await (const root of recursiveRoots(peer, call)) {
          const bad = await badNodesOf(peer, root, call)
          if (bad.length > 0) yield { Cid: call.cidText(root), BadNodes: quiet ? undefined : bad }
          else if (verbose) yield { Cid: call.cidText(root), Ok: true }
        }
      }
    })
  }
}

const listedOf = ({ cid, mode, name }: Pin): Listed => ({ cid, type: mode, name })

async function* recursiveRoots(peer: ClusterPeer, { signal, onBlock }: Scan): AsyncGenerator<CID> {
  for await (const pin of peer.pins.allocations('default', { signal })) {
    onBlock?.()
    if (isWhole(pin) && pin.mode === 'recursive') yield parseCid(pin.cid)
  }
}

/**
 * Runs a scan within `MAX_SCAN_MS` and `MAX_SCANNED_BLOCKS`.
 *
 * @returns the reason why the scan ended early, or undefined if it completed
 */
async function scanBriefly(call: ProxyCall, scan: (limited: Scan) => Promise<void>): Promise<string | undefined> {
  using deadline = new Deadline(MAX_SCAN_MS, call.signal)
  let count = 0
  const onBlock = (): void => {
    if (++count > MAX_SCANNED_BLOCKS) throw new Error(`there are more than ${MAX_SCANNED_BLOCKS} pins and blocks`)
  }
  try {
    await scan({ ...call, signal: deadline.signal, onBlock })
    return undefined
  } catch (error) {
    call.signal.throwIfAborted()
    return errorMessage(deadline.signal.aborted ? deadline.signal.reason : error)
  }
}

async function* listAll(
  peer: ClusterPeer,
  call: ProxyCall,
  type: string | undefined,
  part: string
): AsyncGenerator<Listed> {
  if (type !== 'indirect')
    for await (const pin of peer.pins.allocations('default', { signal: call.signal }))
      if (isWhole(pin) && (pin.mode === type || (type ?? 'all') === 'all') && pin.name.includes(part))
        yield listedOf(pin)
  // Indirect pins have no names, so none of them can match a name filter.
  if (part !== '') return
  if (type === 'indirect') yield* indirectPins(peer, call)
  if (type !== 'all') return
  const found: Listed[] = []
  const reason = await scanBriefly(call, async (scan) => {
    for await (const pin of indirectPins(peer, scan)) {
      found.push(pin)
      call.allowance?.hold(LISTED_BYTES)
    }
  })
  if (reason === undefined) yield* found
}

/** Yields the blocks below the recursive pins, except for blocks that are pinned themselves. */
async function* indirectPins(peer: ClusterPeer, scan: Scan): AsyncGenerator<Listed> {
  const { signal, allowance = unlimited, onBlock } = scan
  const pinned = new NodeSet()
  for await (const pin of peer.pins.allocations('default', { signal })) {
    onBlock?.()
    if (isWhole(pin) && pinned.add(parseCid(pin.cid))) allowance.hold(SEEN_BYTES)
  }
  for await (const { cid, root } of walkMembers(peer, recursiveRoots(peer, { signal }), scan)) {
    if (root === undefined) continue
    onBlock?.()
    if (!pinned.has(cid)) yield { cid: cid.toString(), type: 'indirect' }
  }
}

/**
 * Lists the pins for the CIDs that a request names.
 *
 * @throws {IpfsRequestError} if any of the CIDs has no pin of the requested type
 */
async function listNamed(
  peer: ClusterPeer,
  call: ProxyCall,
  cids: readonly CidString[],
  type: string
): Promise<Listed[]> {
  const listed = new Map<CidString, Listed>()
  // Programs match on the text "is not pinned".
  const missing = (cid: CidString, more = '') =>
    new IpfsRequestError(`path '${call.args[cids.indexOf(cid)]}' is not pinned${more}`, 'not-found')
  const wanted: CidString[] = []
  for (const cid of new Set(cids)) {
    const pin = await pinOf(peer, cid, call.signal)
    if (pin !== undefined && (type === 'all' || type === pin.mode)) listed.set(cid, listedOf(pin))
    else if (type === 'all' || (type === 'indirect' && pin?.mode !== 'recursive')) wanted.push(cid)
    else throw missing(cid)
  }
  const scan = async (limits: Scan): Promise<void> => {
    for await (const [cid, root] of rootsAbove(peer, wanted, limits))
      listed.set(cid, { cid, type: `indirect through ${call.cidText(root)}` })
  }
  const reason = wanted.length === 0 ? undefined : await (type === 'all' ? scanBriefly(call, scan) : scan(call))
  const absent = wanted.find((cid) => !listed.has(cid))
  if (absent === undefined) return [...new Set(cids)].map((cid) => listed.get(cid)!)
  throw missing(absent, reason ? ` itself. Use type=indirect to search all pins for it, because ${reason}` : '')
}

/** Yields each of the given CIDs that is contained in a recursive pin, together with the root of that pin. */
async function* rootsAbove(
  peer: ClusterPeer,
  cids: readonly CidString[],
  scan: Scan
): AsyncGenerator<[CidString, CID]> {
  const keyOf = (cid: CID): string => cid.toV1().toString()
  const open = Map.groupBy(cids, (cid) => keyOf(parseCid(cid)))
  // First drop the CIDs whose block no member has, because no scan is needed for them. This is the common case, since
  // most programs ask about new content.
  for await (const { cid, bytes } of peer.blocks.read('walk', cids.map(parseCid), scan.signal))
    if (bytes === undefined) open.delete(keyOf(cid))
  if (open.size === 0) return
  for await (const { cid, root } of walkMembers(peer, recursiveRoots(peer, scan), scan)) {
    if (root === undefined) continue
    scan.onBlock?.()
    for (const found of open.get(keyOf(cid)) ?? []) yield [found, root]
    if (open.delete(keyOf(cid)) && open.size === 0) return
  }
}

/**
 * Reads every block of a pin and verifies it against its hash.
 *
 * @returns the blocks of which no member has an intact copy, at most `MAX_BAD_NODES`
 */
async function badNodesOf(peer: ClusterPeer, root: CID, call: ProxyCall): Promise<object[]> {
  const { signal, allowance: share = unlimited } = call
  // Charge the read budget for memory but not for work. An admin has requested this work, and an intact pin produces no
  // output, so the work limit would abort the request.
  const allowance: Allowance = {
    isShort: false,
    hold: (bytes) => share.hold(bytes),
    turn: (_work, blockBytes) => share.turn(0, blockBytes)
  }
  const bad: object[] = []
  try {
    for await (const { cid, size } of walkMembers(peer, [root], { signal, allowance }, { readsAll: true })) {
      if (size === undefined) bad.push({ Cid: call.cidText(cid), Err: absentBlock(cid).message })
      if (bad.length === MAX_BAD_NODES) break
    }
  } catch (error) {
    // The links of some block could not be decoded. Report that as a fault of this pin.
    if (!(error instanceof IpfsRequestError)) throw error
    bad.push({ Cid: call.cidText(root), Err: error.message })
  }
  return bad
}
