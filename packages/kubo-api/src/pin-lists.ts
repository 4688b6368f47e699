/**
 * Implements `pin/ls` and `pin/verify`. Kubo calls the blocks below a recursive pin *indirect pins*. The pinset
 * contains only roots, so indirect pins are found by walking the DAGs in the members' blocks.
 */

import {
  type ApiError,
  BadRequestError,
  type CidString,
  ConsensusUnavailableError,
  type Pin
} from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import { type Allowance, parseCid, unlimited } from '@quorate/ipfs/dag'
import type { ClusterPeer, ReadConsistency } from '@quorate/ports'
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
import { isFromProgram } from './unknown-options.ts'
import { CidSet, walkMembers } from './walk-members.ts'

const TYPES = ['direct', 'indirect', 'recursive', 'all']
const MAX_BAD_NODES = 1_000

interface Listed {
  readonly cid: CidString
  readonly type: string
  readonly name?: string
}

const PIN_LS_OPTIONS = {
  'type|t': text('all'),
  'quiet|q': noEffect,
  'name|n': text(''),
  'stream|s': flag(false),
  names: flag()
}
const PIN_VERIFY_OPTIONS = { verbose: flag(false), 'quiet|q': flag(false) }

export function pinListCommands(parts: CommandParts): Commands {
  const { peer, connector } = parts
  return {
    'pin/ls': command({
      ...FOR_READERS,
      args: ['ipfs-path?...'],
      options: PIN_LS_OPTIONS,
      async run(call) {
        // Programs get the names unasked, but `ipfs` would print them.
        const { type, name: part, names = !isFromProgram(call.request), stream } = call.options
        if (!TYPES.includes(type))
          throw new BadRequestError(`invalid type '${type.slice(0, 40)}', must be one of {${TYPES.join(', ')}}`)
        const isStale = (await parts.pins?.refresh('default', { signal: call.signal })) === true && !call.isOffline
        const cids = await cidsAt(connector, call)
        // Without a majority, "is not pinned" could be wrong.
        if (isStale && cids.length > 0) throw staleList()
        const listed =
          cids.length === 0 ? listAll(parts, call, type, part, isStale) : await listNamed(parts, call, cids, type)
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
        for await (const root of recursiveRoots(peer, call, 'default')) {
          const bad = await badNodesOf(peer, root, call)
          if (bad.length > 0) yield { Cid: call.cidText(root), BadNodes: quiet ? undefined : bad }
          else if (verbose) yield { Cid: call.cidText(root), Ok: true }
        }
      }
    })
  }
}

const listedOf = ({ cid, mode, name }: Pin): Listed => ({ cid, type: mode, name })

const staleList = (): ApiError =>
  new ConsensusUnavailableError(
    'no majority of the servers has answered, so the list of pins may lack recent changes. To accept that, add --offline'
  )

async function* recursiveRoots(
  peer: ClusterPeer,
  { signal }: RawCall,
  consistency: ReadConsistency
): AsyncGenerator<CID> {
  for await (const pin of peer.pins.allocations(consistency, { signal }))
    if (isWhole(pin) && pin.mode === 'recursive') yield parseCid(pin.cid)
}

/** Yields the pins of a type, and then fails if some may be missing. */
async function* listAll(
  parts: CommandParts,
  call: ProxyCall,
  type: string,
  part: string,
  isStale: boolean
): AsyncGenerator<Listed> {
  // Indirect pins have no names, so none of them can match a name filter.
  const hasIndirect = part === '' && (type === 'indirect' || type === 'all')
  using pinned = new CidSet(parts.scratchFolder, call.allowance)
  for await (const pin of parts.peer.pins.allocations('local', { signal: call.signal })) {
    if (!isWhole(pin)) continue
    if (hasIndirect) pinned.add(parseCid(pin.cid))
    if ((type === 'all' || type === pin.mode) && pin.name.includes(part)) yield listedOf(pin)
  }
  if (hasIndirect)
    for await (const { cid } of blocksBelowPins(parts, call))
      if (!pinned.has(cid)) yield { cid: cid.toString(), type: 'indirect' }
  if (isStale) throw staleList()
}

/**
 * Yields the blocks below the recursive pins. It skips what the peers have not fetched yet.
 *
 * @throws {IpfsRequestError} at the end, if a pin could not be read and one of its holders does not answer
 */
async function* blocksBelowPins(
  { peer, scratchFolder }: CommandParts,
  call: ProxyCall
): AsyncGenerator<{ readonly cid: CID; readonly root: CID }> {
  using seen = new CidSet(scratchFolder, call.allowance)
  using asked = new CidSet(scratchFolder, call.allowance)
  let unread: CID | undefined
  for await (const { cid, root, isAbsent } of walkMembers(peer, recursiveRoots(peer, call, 'local'), call, { seen })) {
    call.allowance?.advance?.()
    if (root !== undefined) yield { cid, root }
    if (!isAbsent || call.isOffline || unread !== undefined || !asked.add(root ?? cid)) continue
    const { peerMap } = await peer.pins.status(String(root ?? cid), { local: false }, { signal: call.signal })
    if (Object.values(peerMap).some(({ status }) => status === 'cluster_error')) unread = root ?? cid
  }
  if (unread !== undefined)
    throw new IpfsRequestError(
      `cannot list all blocks of ${unread}, because a peer that holds it does not answer. Use --type=recursive, or accept the gap with --offline`
    )
}

/**
 * Lists the pins for the CIDs that a request names.
 *
 * @throws {IpfsRequestError} if any of the CIDs has no pin of the requested type
 */
async function listNamed(
  parts: CommandParts,
  call: ProxyCall,
  cids: readonly CidString[],
  type: string
): Promise<Listed[]> {
  const listed = new Map<CidString, Listed>()
  // Programs match on the text "is not pinned".
  const missing = (cid: CidString) =>
    new IpfsRequestError(`path '${call.args[cids.indexOf(cid)]}' is not pinned`, 'not-found')
  const wanted: CidString[] = []
  for (const cid of new Set(cids)) {
    const pin = await pinOf(parts.peer, cid, call.signal)
    if (pin !== undefined && (type === 'all' || type === pin.mode)) listed.set(cid, listedOf(pin))
    else if (type === 'all' || (type === 'indirect' && pin?.mode !== 'recursive')) wanted.push(cid)
    else throw missing(cid)
  }
  for await (const [cid, root] of wanted.length === 0 ? [] : rootsAbove(parts, wanted, call))
    listed.set(cid, { cid, type: `indirect through ${call.cidText(root)}` })
  const absent = wanted.find((cid) => !listed.has(cid))
  if (absent === undefined) return [...new Set(cids)].map((cid) => listed.get(cid)!)
  throw missing(absent)
}

/** Yields each of the given CIDs that is contained in a recursive pin, together with the root of that pin. */
async function* rootsAbove(
  parts: CommandParts,
  cids: readonly CidString[],
  call: ProxyCall
): AsyncGenerator<[CidString, CID]> {
  const keyOf = (cid: CID): string => cid.toV1().toString()
  const open = Map.groupBy(cids, (cid) => keyOf(parseCid(cid)))
  // First drop the CIDs whose block no member has, because no scan is needed for them. This is the common case, since
  // most programs ask about new content.
  for await (const { cid, bytes } of parts.peer.blocks.read('walk', cids.map(parseCid), call.signal))
    if (bytes === undefined) open.delete(keyOf(cid))
  if (open.size === 0) return
  for await (const { cid, root } of blocksBelowPins(parts, call)) {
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
