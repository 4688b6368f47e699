/** Resolves the path arguments of the proxy's commands, and reads the blocks and UnixFS entries that they refer to. */

import { errorCode } from '@quorate/base'
import { BadRequestError, formatContentPath, parseContentPath } from '@quorate/client/api'
import { readingAlong } from '@quorate/http'
import { type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import {
  type BlockSource,
  followPath,
  givingUp,
  localBlock,
  type OpenEntry,
  openEntry,
  parseCid,
  readableBlocks
} from '@quorate/ipfs/dag'
import { isLostBlock, lostBlockError, orBadRequest, replacedBlockError } from '@quorate/rules'
import type { CID } from 'multiformats/cid'
import type { ProxyCall } from './commands.ts'
import { quoted } from './options.ts'
import { timeoutOf } from './read-call.ts'
import { statedTree } from './stated-entries.ts'

/** Rewrites a URI such as `ipfs://CID/a` or `ipns:name` as a path. Any other argument is returned unchanged. */
export const withoutScheme = (argument: string): string =>
  argument.replace(/^(ipfs|ipns|ipld):(?:\/\/)?/i, (_all, scheme: string) => `/${scheme.toLowerCase()}/`)

/**
 * Normalizes an argument to a full content path. An argument that is no URI and has no leading slash gets the prefix
 * `/ipfs/`.
 *
 * @throws {BadRequestError} if the argument is neither a CID nor a path
 */
export function ipfsPath(argument: string): string {
  const path = withoutScheme(argument)
  return orBadRequest('', () => formatContentPath(parseContentPath(path.startsWith('/') ? path : `/ipfs/${path}`)))
}

/**
 * Returns the CID of an argument that is a CID, or a path or URI without further segments.
 *
 * @throws {BadRequestError} for any other argument
 */
export function cidArgument(argument: string): string {
  const { namespace, root, segments } = parseContentPath(ipfsPath(argument))
  if (namespace === 'ipns' || segments.length > 0)
    throw new BadRequestError(`expected a single CID, but got the path ${quoted(argument)}`)
  return root
}

/**
 * Builds the error for a block that is not available. Kubo's Go client recognizes this exact text and converts it to
 * `ipld.ErrNotFound`.
 */
export const absentBlock = (cid: CID | string): IpfsRequestError =>
  new IpfsRequestError(`block was not found locally (offline): ipld: could not find ${cid}`, 'not-found')

/**
 * Interval at which a read that is waiting for a block asks the embedded node whether the block is out of reach. A
 * private node then checks whether any node that it can reach has the block. The read does not fail at once, because
 * the block may still be arriving, for example from an upload or from a pin's origin.
 */
const REACH_CHECK_MS = 1_000

/**
 * Returns the block source for a command. How long it waits for a block depends on the request:
 *
 * - With `--offline`, it reads only blocks that this node or another member already has.
 * - With `--timeout`, it waits until the timeout expires.
 * - Otherwise, it waits as long as some node might still supply the block.
 */
export function blocksOf(connector: IpfsConnector, call: ProxyCall): BlockSource {
  const { signal, allowance } = call
  const { embedded } = connector
  const getOffline = async (cid: string): Promise<Uint8Array> => {
    const bytes = await localBlock(connector, cid, { signal })
    if (bytes !== undefined) return bytes
    if (!(await embedded?.findNear([cid], { signal }))?.length) throw absentBlock(cid)
    return await connector.getBlock(cid, { signal })
  }
  const missingInTree = async (cid: string): Promise<Error> =>
    (await call.readsTree?.isReplaced(signal)) ? replacedBlockError(cid, false) : lostBlockError(cid)
  const whyHopeless: Parameters<typeof givingUp>[3] = async (cid, waitedMs, own) => {
    if (call.readsTree !== undefined)
      return (await isLostBlock(connector, cid, waitedMs, own)) ? await missingInTree(cid) : undefined
    return (await embedded?.isOutOfReach?.(cid, own)) === true ? absentBlock(cid) : undefined
  }
  const waiting = timeoutOf(call.query) === 0 ? givingUp(connector, signal, REACH_CHECK_MS, whyHopeless) : connector
  // An owner's connector only reads what the members have, and fails at once.
  const getOfTree = (cid: string): Promise<Uint8Array> =>
    waiting.getBlock(cid, { signal }).catch(async (error: unknown) => {
      throw errorCode(error) === 'not-found' ? await missingInTree(cid) : error
    })
  const getBlock = call.isOffline ? getOffline : call.readsTree ? getOfTree : undefined
  return readableBlocks(getBlock ? { embedded, getBlock } : waiting, signal, undefined, allowance, call.guard)
}

/**
 * Resolves a path below `/ipfs/`, `/ipld/` or `/ipns/`.
 *
 * @returns the last block on the path, and the remaining segments, which select a value inside that block
 */
export async function resolveWithRest(
  connector: IpfsConnector,
  call: ProxyCall,
  path: string,
  isDownload = false
): Promise<{ readonly cid: CID; readonly rest: readonly string[] }> {
  const { signal } = call
  const [, namespace, root, ...names] = ipfsPath(path).split('/')
  const start = namespace === 'ipns' ? await connector.resolve(`/ipns/${root}`, { signal }) : root!
  if (isDownload) call.readsTree ??= statedTree(parseCid(start), call.owner)
  const along = { namespace: 'ipfs', root: start, segments: names } as const
  const guard = call.guard?.along(along)
  const blocks =
    guard === undefined || guard === call.guard
      ? blocksOf(connector, call)
      : blocksOf(readingAlong(connector, along), { ...call, guard })
  const { cids, rest } = await followPath(parseCid(start), names, { read: blocks.read })
  const cid = cids.at(-1)!
  call.guard?.check(cid)
  return { cid, rest }
}

export const resolve = async (connector: IpfsConnector, call: ProxyCall, path: string): Promise<CID> =>
  (await resolveWithRest(connector, call, path)).cid

export async function entryOf(connector: IpfsConnector, call: ProxyCall, path: string): Promise<OpenEntry> {
  const { cid } = await resolveWithRest(connector, call, path, true)
  return await openEntry(cid, blocksOf(connector, call))
}
