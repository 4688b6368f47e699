/** `pin/ls` and `pin/verify` of the IPFS proxy. The pinset has only roots, so indirect pins are found by a walk through the blocks of the members. */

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
 * Limits of the scan for indirect pins if a request asks for all types, because such requests must also work with millions of pins.
 * The blocks are fewer than a request may read without sending anything (`read-budget.ts`).
 */
const MAX_SCANNED_BLOCKS = 30_000
const MAX_SCAN_MS = 5_000
const MAX_BAD_NODES = 1_000
/** The memory of a CID as text in a list. */
const LISTED_BYTES = 128

/** What a scan of the pins needs. `onBlock` is called for each pin and each block, and may end the scan by an error. */
type Scan = Pick<RawCall, 'signal' | 'allowance' | 'guard'> & { readonly onBlock?: () => void }

interface Listed {
  readonly cid: CidString
  readonly type: string
  readonly name?: string
}

/** Without `type` and `names`, the list is that of IPFS Cluster: only the roots, with their names. */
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
      // Python's ipfshttpclient always sends a path. Kubo verifies all pins nevertheless.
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

/** @returns why the scan has ended early; undefined if it is complete */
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
  // Indirect pins have no names.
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

/** The blocks below the recursive pins that have no pin of their own. */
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

/** @throws {IpfsRequestError} unless all the CIDs have a pin of the type */
async function listNamed(
  peer: ClusterPeer,
  call: ProxyCall,
  cids: readonly CidString[],
  type: string
): Promise<Listed[]> {
  const listed = new Map<CidString, Listed>()
  // Programs look for the words "is not pinned".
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

/** Yields each CID that is below a recursive pin, with the root of that pin. */
async function* rootsAbove(
  peer: ClusterPeer,
  cids: readonly CidString[],
  scan: Scan
): AsyncGenerator<[CidString, CID]> {
  const keyOf = (cid: CID): string => cid.toV1().toString()
  const open = Map.groupBy(cids, (cid) => keyOf(parseCid(cid)))
  // Most programs ask this of new content. If no member has the block, the pins need not be scanned.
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

/** Reads every block of a pin, and compares it with its hash. @returns the first of those that no member has intact */
async function badNodesOf(peer: ClusterPeer, root: CID, call: ProxyCall): Promise<object[]> {
  const { signal, allowance: share = unlimited } = call
  // Only the memory is limited, because an admin has asked for this work, and intact pins add nothing to the answer.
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
    // A block whose links cannot be read.
    if (!(error instanceof IpfsRequestError)) throw error
    bad.push({ Cid: call.cidText(root), Err: error.message })
  }
  return bad
}
