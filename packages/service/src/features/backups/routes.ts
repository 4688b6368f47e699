/**
 * The routes `/backup/…`, through which a backup reads the cluster and a restore writes to it.
 * `packages/client/src/api/block-frames.ts` defines their binary bodies.
 */

import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { errorMessage, sendLimit, threadTurns } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  type BlockFrame,
  backupLimits,
  blockFramesType,
  cidFromBytes,
  encodeFrames,
  encodeLine,
  parseOwnerName,
  pinsetHeadCodec,
  routes,
  textFrame
} from '@quorate/client/api'
import {
  answerLines,
  checkStillAdmitted,
  codeOf,
  confirmAdmitted,
  headersOf,
  type RouteServer,
  readCid,
  refuseKeysToDatacenter,
  type Sender,
  whileAdmitted
} from '@quorate/http'
import { markOnlyUse, ReadGuard, returnPiece } from '@quorate/ipfs/dag'
import type { BackupApi } from '@quorate/ports'
import { isOwnersContent } from '@quorate/rules'
import { CID } from 'multiformats/cid'
import { readFrames } from '../../api/rest/frames.ts'
import type { RestApiComponents } from '../../api/rest/rest-api.ts'
import { countServices } from './extras.ts'
import { restoreNames, saveNames } from './saved-names.ts'
import { readLine } from './saved-pins.ts'

/**
 * A caller that reads no blocks for this long is disconnected, because the number of concurrent block requests is
 * limited.
 */
const STALL_MS = 60_000
/** When this many bytes of a response with blocks are buffered, sending pauses until the caller has read them. */
const UNSENT_BYTES = 1024 * 1024
/** Maximum number of CID lists that are being received at a time. Each takes up to 6 MB of memory. */
const MAX_LISTS = 32

export function backupRoutes(server: RouteServer, { peer, denyList }: RestApiComponents): void {
  /**
   * Refuses the request if the cluster has owners and the caller is not an admin of this datacenter. A backup contains
   * the owners' limits and the names and metadata of their pins. Filtering these out instead would produce a backup
   * that only looks complete.
   */
  async function refuseIfOwners(sender: Sender | undefined, signal: AbortSignal): Promise<void> {
    if (!isOwnAdmin(sender)) for await (const _owner of peer.backup.owners({ signal })) throw ownersRefusal(sender)
  }

  server.object(routes.backupNames, ({ sender, signal }) => {
    refuseKeysToDatacenter(sender)
    return saveNames(peer.names, signal)
  })
  server.object(routes.backupRestoreNames, ({ body, signal }) => restoreNames(peer.names, body, signal))
  server.raw(routes.backupPins, async ({ sender, signal }, request, reply) => {
    await using pinset = await peer.backup.pinset(signal)
    await refuseIfOwners(sender, signal)
    async function* texts(): AsyncGenerator<string> {
      yield encodeLine(pinsetHeadCodec, pinset)
      for await (const lines of pinset.lines()) {
        // A mirror may hold the private content of another datacenter's owners.
        if (!isOwnAdmin(sender) && lines.some((line) => isOwnersContent(readLine(line).pin)))
          throw ownersRefusal(sender)
        if (lines.length > 0) yield `${lines.join('\n')}\n`
      }
    }
    const failed = await answerLines(reply.raw, headersOf(reply), whileAdmitted(sender, texts()), signal)
    if (failed !== undefined) server.report(request, failed.error)
  })

  server.raw(routes.backupBlocks, async ({ sender, signal }, request, reply) => {
    const cids = await readCids(request.raw, sender, (bytes) => CID.decode(bytes))
    // An admin gets denied blocks, because an admin could remove the denial anyway. For other callers a denied block is
    // reported as missing, so that the rest is still backed up.
    const guard = new ReadGuard(isOwnAdmin(sender) ? undefined : denyList)
    const response = reply.raw
    const start = (): void => {
      if (!response.headersSent) response.writeHead(200, { ...headersOf(reply), 'Content-Type': blockFramesType })
    }
    async function* frames(): AsyncGenerator<BlockFrame> {
      try {
        for await (const { cid, bytes } of peer.blocks.read('backup', cids, signal))
          yield { cid: cid.bytes, bytes: guard.denies(cid) ? undefined : bytes }
      } catch (error) {
        if (!response.headersSent || signal.aborted) throw error
        server.report(request, error)
        // The error is sent as a frame and not as an HTTP trailer, because proxies drop trailers.
        yield textFrame(JSON.stringify({ code: codeOf(error), message: errorMessage(error) }))
      }
    }
    for await (const part of encodeFrames(frames())) {
      checkStillAdmitted(sender)
      start()
      await send(response, part, signal)
    }
    start()
    response.end()
  })

  server.object(routes.backupStored, async ({ sender, signal }, request) => {
    const owners: (string | undefined)[] = []
    const cids = await readCids(request.raw, sender, cidFromBytes, owners)
    if (owners.some(Boolean)) await refuseIfOwners(sender, signal)
    return await peer.backup.stored(cids, signal, owners)
  })

  server.pages(routes.backupRestore, async function* ({ sender, query, signal }, request) {
    yield await peer.backup.restore(() => readRestore(request.raw, sender, signal), query, signal)
  })

  server.object(routes.backupPrivacy, ({ signal }) => peer.backup.preparePrivacy({ signal }))
  server.object(routes.backupPublish, ({ body, signal }) => {
    if (body.length > backupLimits.cids) throw new ApiError('too-large', `a request may have ${backupLimits.cids} CIDs`)
    for (const { owner } of body) if (owner) parseOwnerName(owner)
    return peer.backup.publish(body, { signal })
  })

  server.stream(routes.backupOwners, async function* ({ sender, signal }) {
    for await (const json of peer.backup.owners({ signal })) {
      if (!isOwnAdmin(sender)) throw ownersRefusal(sender)
      yield JSON.parse(json)
    }
  })
  server.object(routes.backupRestoreOwners, ({ body, signal }) =>
    peer.backup.restoreOwners(JSON.stringify(body ?? null), { signal })
  )
  server.stream(routes.backupSeries, async function* ({ sender, signal }) {
    await refuseIfOwners(sender, signal)
    for await (const json of peer.backup.series({ signal })) yield JSON.parse(json)
  })
  server.object(routes.backupRestoreSeries, ({ query, body, signal }) =>
    peer.backup.restoreSeries(JSON.stringify(body ?? null), query.isPartial, { signal })
  )
  server.object(routes.backupServiceCount, async ({ signal }) => ({
    count: countServices(await peer.backup.extra('services', signal))
  }))
  server.object(routes.backupExtra, ({ params, signal }) => peer.backup.extra(params.kind, signal))
  server.object(routes.backupRestoreExtra, ({ params, body, signal }) =>
    peer.backup.restoreExtra(params.kind, body, signal)
  )
}

/** Returns whether the caller is an admin of this datacenter, as opposed to a request from another datacenter. */
const isOwnAdmin = (sender: Sender | undefined): boolean => sender?.role === 'admin' && sender.datacenter === undefined

function ownersRefusal(sender: Sender | undefined): ApiError {
  if (sender?.datacenter !== undefined)
    return new ApiError(
      'forbidden',
      'a cluster with owners is not backed up through another datacenter. Ask one of its own peers'
    )
  const who = sender?.name ? `${sender.name} has` : 'requests without credentials have'
  return new ApiError(
    'role-missing',
    `the cluster has owners or their content, so a backup or an export needs the role admin, and ${who} the role ${sender?.role}`
  )
}

/**
 * Writes one part of a response, and waits if the caller is slow. Once the part is sent, its buffer is returned for
 * reuse by later reads.
 */
async function send(response: ServerResponse, part: Uint8Array, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted()
  if (sendLimit.isOn) await sendLimit.take(part.length, 'member', signal)
  markOnlyUse(part)
  response.write(part, (error) => error ?? returnPiece(part))
  if (response.writableNeedDrain && response.writableLength >= UNSENT_BYTES) {
    const stalled = setTimeout(() => response.destroy(), STALL_MS)
    await once(response, 'drain', { signal }).finally(() => clearTimeout(stalled))
  }
  await threadTurns.next()
}

/** Number of CID lists that are currently being received. */
let listCount = 0

/**
 * Reads a request body that is a list of CIDs.
 *
 * @param owners - if given, each frame may carry the name of an owner, and this array receives the name for each CID
 */
async function readCids<T>(
  request: IncomingMessage,
  sender: Sender | undefined,
  decode: (bytes: Uint8Array) => T,
  owners?: (string | undefined)[]
): Promise<readonly T[]> {
  const cids: T[] = []
  try {
    if (++listCount > MAX_LISTS)
      throw new ApiError('too-many-streams', `this peer is receiving ${MAX_LISTS} lists of CIDs. Try again later`)
    for await (const { cid, bytes } of readFrames(request, sender)) {
      if (bytes !== undefined && (owners === undefined || cid.length === 0))
        throw new BadRequestError('a frame has content, but this route takes only CIDs')
      owners?.push(bytes && parseOwnerName(new TextDecoder().decode(bytes.subarray(0, 80))))
      if (cids.push(readCid(cid, decode)) > backupLimits.cids)
        throw new ApiError('too-large', `a request may have ${backupLimits.cids} CIDs`)
    }
  } finally {
    listCount--
  }
  return cids
}

/** Reads the pins at the start of a restore request, and returns them with an iterator over the blocks that follow. */
async function readRestore(
  request: IncomingMessage,
  sender: Sender | undefined,
  signal: AbortSignal
): ReturnType<Parameters<BackupApi['restore']>[0]> {
  const frames = readFrames(request, sender)
  const decoder = new TextDecoder()
  const lines: string[] = []
  let lineBytes = 0
  let step = await frames.next()
  for (; step.done !== true && step.value.cid.length === 0; step = await frames.next()) {
    lineBytes += step.value.bytes?.length ?? 0
    if (lines.push(decoder.decode(step.value.bytes)) <= backupLimits.pins && lineBytes <= backupLimits.pinBytes)
      continue
    await frames.return(undefined)
    throw new ApiError('too-large', `a request may have ${backupLimits.pins} pins of ${backupLimits.pinBytes} bytes`)
  }
  async function* blocks(): AsyncGenerator<{ cid: CID; bytes: Uint8Array }> {
    try {
      for (; step.done !== true; step = await frames.next()) {
        const { cid, bytes } = step.value
        if (cid.length === 0 || bytes === undefined)
          throw new BadRequestError('after the first block, each frame must have a CID and content')
        yield { cid: readCid(cid, (binary) => CID.decode(binary)), bytes }
      }
      await confirmAdmitted(sender, signal)
    } finally {
      await frames.return(undefined)
    }
  }
  return { lines, blocks: blocks() }
}
