/**
 * Implements `object/patch/*` and `object/diff`, which edit and compare DAG-PB nodes, for the embedded node. Kubo
 * patches the root block of a sharded directory like any other node, which corrupts the directory. Here a patch changes
 * the directory's entry of that name. `object/diff` compares shards as plain nodes, as Kubo does.
 */

import { orUndefined, threadTurns } from '@quorate/base'
import { bytesOfName, nameOfBytes } from '@quorate/base/byte-names'
import { BadRequestError } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import {
  type BlockSource,
  DAG_PB,
  PbNode,
  packCid,
  parseCid,
  UnixFsBlock,
  unlimited,
  unpackCid
} from '@quorate/ipfs/dag'
import type { ShardedFolder } from '@quorate/ipfs/edit'
import type { Pins } from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import { hashNamed } from './codec-names.ts'
import {
  type CommandParts,
  type Commands,
  command,
  FOR_PINNERS,
  FOR_READERS,
  jsonOfItems,
  type ProxyCall
} from './commands.ts'
import { pathEnd } from './dag-paths.ts'
import { flag, noEffect } from './options.ts'
import { blocksOf } from './reading.ts'
import { cidOf, recode, storeBlock } from './storing.ts'

/** Any DAG-PB node may be patched, with or without `allow-non-unixfs`, because programs for Kubo 0.40 rely on that. */
const PATCH_OPTIONS = { 'allow-big-block': flag(false), 'allow-non-unixfs': noEffect }
const ADD_OPTIONS = { ...PATCH_OPTIONS, 'create|p': flag(false) }
const EMPTY_DIRECTORY = Uint8Array.of(0x0a, 2, 0x08, 1)
/** Maximum depth for patching and diffing. Both keep all ancestors of the current node in memory. */
const MAX_DEPTH = 256
/** The numbers that Kubo uses for the kinds of change in `object/diff`. */
const [ADDED, REMOVED, MODIFIED] = [0, 1, 2]
/** Estimated memory of one link's name and CID, not counting their characters. */
const LINK_BYTES = 200
const LINKS_PER_TURN = 4096

interface Block {
  readonly cid: CID
  readonly bytes: Uint8Array
}

export function objectCommands(parts: CommandParts & { readonly pins?: Pick<Pins, 'mayReveal'> }): Commands {
  const { connector } = parts
  const cidAt = async (call: ProxyCall, at: number): Promise<CID> =>
    (await pathEnd(connector, call, call.args[at]!)).cid
  async function patch(call: ProxyCall, child: CID | undefined, creates = false) {
    const names = bytesOfName(call.args[1]!).toString('latin1').split('/')
    if (names.length > MAX_DEPTH) throw new BadRequestError(`the name has more than ${MAX_DEPTH} parts`)
    if (child !== undefined && names.at(-1) === '') throw new BadRequestError('cannot create link with no name')
    const { read, allowance = unlimited } = blocksOf(connector, call)
    const root = await cidAt(call, 0)
    // A public folder would publish the private content that it links to, as soon as it is pinned.
    const mayReveal = async (cid: CID | undefined) => cid && (await parts.pins?.mayReveal(cid.toString(), call))
    const isPublic = (await mayReveal(root)) !== false && (await mayReveal(child)) !== false
    let openShards: ((cid: CID) => Promise<ShardedFolder>) | undefined
    /** Returns what the link that leads to `old` must point to after the patch, or undefined if it is removed. */
    async function patched(old: CID | undefined, rest: readonly string[]): Promise<Block | undefined> {
      if (old === undefined && (rest.length > 0 ? !creates : child === undefined))
        throw new IpfsRequestError('no link by that name', 'not-found')
      return rest.length > 0 ? await edit(old, rest) : child && { cid: child, bytes: await read(child) }
    }
    async function editShards(cid: CID, [latin1, ...rest]: readonly string[]): Promise<Block> {
      const name = nameOfBytes(Buffer.from(latin1!, 'latin1'))
      if (name === '') throw new BadRequestError('a sharded directory cannot have a link with no name')
      const { shardPatcher } = await import('@quorate/ipfs/edit')
      openShards ??= shardPatcher({ read: (text) => read(parseCid(text)), signal: call.signal })
      const folder = await openShards(cid)
      const below = await patched(await folder.get(name), rest)
      const made = await folder.set(name, below && { cid: below.cid, dagBytes: dagBytesOf(below) })
      const blocks = made.map(({ cid, bytes }) => ({ cid: parseCid(cid), bytes }))
      for (const block of blocks) await storeBlock(parts, block, false, call.signal, isPublic)
      return blocks.at(-1)!
    }
    /**
     * Applies the patch at the given path below a node, and stores and returns the new version of that node.
     *
     * @param cid - the node to edit, or undefined to start from an empty directory
     */
    async function edit(cid: CID | undefined, path: readonly string[]): Promise<Block> {
      if (cid !== undefined && cid.code !== DAG_PB) throw new BadRequestError('expected protobuf dag node')
      const before = cid === undefined ? EMPTY_DIRECTORY : await read(cid)
      if (cid && orUndefined(() => new UnixFsBlock(cid, before).kind) === 'shard') return await editShards(cid, path)
      const [name, ...rest] = path
      allowance.hold(before.length)
      // Only the codec accepts fields in an unusual order, and it writes them in the usual one.
      const job = { bytes: before, from: DAG_PB, to: DAG_PB }
      await allowance.turn(0)
      const node = orUndefined(() => new PbNode(before)) ?? new PbNode(await recode(call, job))
      const wanted = nameOfBytes(Buffer.from(name!, 'latin1'))
      const old = node.links().find((_link, at) => (node.name(at) ?? '') === wanted)
      const below = await patched(old === undefined ? undefined : unpackCid(old), rest)
      const link = below && { packedCid: packCid(below.cid), dagBytes: dagBytesOf(below) }
      const bytes = await recode(call, { ...job, patch: { name: name!, link } })
      const made = cidOf(bytes, DAG_PB, hashNamed(String(cid?.multihash.code ?? 'sha2-256')))
      const block = { cid: cid?.version === 1 ? made : made.toV0(), bytes }
      await storeBlock(parts, block, false, call.signal, isPublic)
      return block
    }
    return { Hash: call.cidText((await edit(root, names)).cid) }
  }
  return {
    'object/patch/add-link': command({
      ...FOR_PINNERS,
      args: ['root', 'name', 'ref'],
      options: ADD_OPTIONS,
      run: async (call) => patch(call, await cidAt(call, 2), call.options.create)
    }),
    'object/patch/rm-link': command({
      ...FOR_PINNERS,
      args: ['root', 'name'],
      options: PATCH_OPTIONS,
      run: (call) => patch(call, undefined)
    }),
    'object/diff': command({
      ...FOR_READERS,
      args: ['obj_a', 'obj_b'],
      options: { 'verbose|v': noEffect },
      async run(call) {
        const found = changes(blocksOf(connector, call), await cidAt(call, 0), await cidAt(call, 1), [])
        return { json: jsonOfItems('{"Changes":[', threadTurns.pace(found, 512), ']}') }
      }
    })
  }
}

function dagBytesOf({ cid, bytes }: Block): number {
  const linkedBytes = cid.code === DAG_PB ? new PbNode(bytes).linkedBytes : 0
  return Math.min(bytes.length + linkedBytes, Number.MAX_SAFE_INTEGER)
}

function change(type: number, names: readonly string[], before?: CID, after?: CID): string {
  const [Before, After] = [before, after].map((cid) => (cid === undefined ? null : { '/': cid.toString() }))
  return JSON.stringify({
    Type: type,
    Path: names
      .filter((name) => name !== '')
      .join('/')
      .toWellFormed(),
    Before,
    After
  })
}

/** Yields each difference between two DAGs as JSON. Links are matched by name. */
async function* changes(
  blocks: BlockSource,
  before: CID,
  after: CID,
  names: readonly string[]
): AsyncGenerator<string> {
  if (before.equals(after)) return
  if (names.length > MAX_DEPTH) throw new BadRequestError(`the DAGs differ in more than ${MAX_DEPTH} levels`)
  const { read, allowance = unlimited } = blocks
  let heldBytes = 0
  async function linksOf(cid: CID): Promise<(readonly [string, string])[] | undefined> {
    const bytes = await read(cid)
    if (cid.code !== DAG_PB) return undefined
    const node = new PbNode(bytes)
    const more = bytes.length + LINK_BYTES * node.linkCount
    heldBytes += more
    allowance.hold(more)
    const links: (readonly [string, string])[] = []
    for (let at = 0; at < node.linkCount; at++)
      if (links.push([node.name(at) ?? '', node.link(at)]) % LINKS_PER_TURN === 0) await allowance.turn(0)
    return links
  }
  const [old, fresh] = [await linksOf(before), await linksOf(after)]
  if (old === undefined || fresh === undefined || old.length + fresh.length === 0)
    yield change(MODIFIED, names, before, after)
  else {
    await allowance.turn(0)
    // If the new node has several links with the same name, the first one is used.
    const [inOld, inFresh] = [new Map(old), new Map(fresh.toReversed())]
    await allowance.turn(0)
    for (const [name, link] of old)
      if ((inFresh.get(name) ?? link) !== link)
        yield* changes(blocks, unpackCid(link), unpackCid(inFresh.get(name)!), [...names, name])
    for (const [name, link] of old) if (!inFresh.has(name)) yield change(REMOVED, [...names, name], unpackCid(link))
    for (const [name, link] of fresh)
      if (!inOld.has(name)) yield change(ADDED, [...names, name], undefined, unpackCid(link))
  }
  allowance.hold(-heldBytes)
}
