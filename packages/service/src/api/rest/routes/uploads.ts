/** The routes under `/add/uploads`, which keep the uploads in parts (`parted-upload.ts`) between their requests. */

import { randomUUID } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { BoundedMap, untilAborted } from '@quorate/base'
import { ApiError, defaultAddOptions, routes, UnauthorizedError, type UploadProgress } from '@quorate/client/api'
import {
  type Call,
  pacerOf,
  peerFor,
  type RouteServer,
  refusalOr,
  requestBudget,
  type Sender,
  type StartGate
} from '@quorate/http'
import type { DenyListSource } from '@quorate/ipfs/dag'
import type { ClusterPeer } from '@quorate/ports'
import { memoryBySignal } from '@quorate/rules'
import { type FrameGroups, framesRoute } from '../frames.ts'
import { PartedUpload } from '../parted-upload.ts'

/** An upload ends if it gets no request for this long. That outlasts the retries of `quorate-ctl`. */
const IDLE_MS = 120_000
/** The most running uploads of one owner, or of all operators together. */
const MAX_UPLOADS = 32
/** The outcomes of this many ended uploads are kept, for callers that have missed the answer. */
const MAX_ENDED = 1024

interface Entry {
  readonly upload: PartedUpload
  readonly owner: string | undefined
  /** Only this sender may continue the upload. */
  readonly sender: string
  readonly ending: AbortController
  readonly idle: NodeJS.Timeout
  /** The request that is sending a part or waiting for the result. */
  request?: { readonly raw: IncomingMessage; readonly replaced: AbortController } | undefined
  /** Whether the connection of the last request has broken. */
  isBroken?: boolean
}

type PartCall = Call<{ readonly id: string }, ReturnType<typeof routes.uploadPart.query.read>, undefined>

export interface UploadRoutesComponents {
  readonly peer: ClusterPeer
  readonly denyList?: DenyListSource | undefined
  readonly start?: StartGate | undefined
}

const keyOf = (sender: Sender | undefined): string => JSON.stringify([sender?.owner, sender?.tokenId, sender?.name])
const notFound = (id: string): ApiError =>
  new ApiError('upload-not-found', `this peer has no upload with the ID ${JSON.stringify(id.slice(0, 80))}`)

export function uploadRoutes(server: RouteServer, parts: UploadRoutesComponents, stopping: AbortSignal): void {
  const running = new Map<string, Entry>()
  const ended = new BoundedMap<string, Entry>(MAX_ENDED)

  function entryOf({ params: { id }, sender }: Call<{ readonly id: string }, unknown, undefined>): Entry {
    const entry = running.get(id) ?? ended.get(id)
    if (entry?.sender !== keyOf(sender)) throw notFound(id)
    return entry
  }

  async function cancel(id: string, { ending, upload }: Entry): Promise<void> {
    ending.abort(notFound(id))
    await upload.result.catch(() => undefined)
  }

  server.object(routes.beginUpload, async ({ query, sender, signal: own }) => {
    const owner = sender?.owner
    const siblings = (): [string, Entry][] => [...running].filter(([, entry]) => entry.owner === owner)
    // The blocks of a command that was killed would otherwise take up the quota that its next run needs.
    if (owner !== undefined) for (const [id, entry] of siblings()) if (entry.isBroken) await cancel(id, entry)
    if (siblings().length >= MAX_UPLOADS)
      throw new ApiError('rate-limited', `${MAX_UPLOADS} uploads in parts are running already`, { retryAfterMs: 1000 })
    const [id, ending] = [randomUUID(), new AbortController()]
    const signal = AbortSignal.any([ending.signal, stopping, ...(parts.start ? [parts.start.interrupted()] : [])])
    const share = requestBudget.open(owner && `the owner ${owner}`)
    memoryBySignal.set(signal, share)
    const { pin, local, noPin, defaultName } = query
    const upload = new PartedUpload({
      content: peerFor(parts.peer, sender).content,
      options: { ...defaultAddOptions, ...pin, local, noPin, autoName: defaultName !== undefined },
      defaultName: defaultName ?? '',
      denyList: parts.denyList,
      pace: pacerOf(share, signal),
      signal
    })
    const idle = setTimeout(() => entry.request ?? cancel(id, entry), IDLE_MS).unref()
    const entry: Entry = { upload, owner, sender: keyOf(sender), ending, idle }
    running.set(id, entry)
    const forget = (): void => {
      ending.abort(notFound(id))
      clearTimeout(idle)
      requestBudget.close(share)
      running.delete(id)
      ended.set(id, entry)
    }
    upload.result.then(forget, forget)
    try {
      return { id, allocations: await untilAborted(upload.holders, own) }
    } catch (error) {
      await cancel(id, entry)
      throw error
    }
  })

  async function takePart(frames: FrameGroups, call: PartCall, raw: IncomingMessage): Promise<UploadProgress> {
    const entry = entryOf(call)
    const { upload, ending, idle } = entry
    // The sender has given up the earlier request, although its connection may still look alive here.
    entry.request?.replaced.abort()
    entry.request?.raw.socket.destroy()
    const request = { raw, replaced: new AbortController() }
    const signal = AbortSignal.any([call.signal, request.replaced.signal])
    Object.assign(entry, { request, isBroken: false })
    try {
      await upload.take(call.query.from, frames, signal)
      const { root } = call.query
      return { frames: upload.frames, ...(root && { root: await untilAborted(upload.finish(root), signal) }) }
    } catch (error) {
      const refusal = refusalOr(error, call.signal)
      if (refusal instanceof UnauthorizedError) ending.abort(refusal)
      if (entry.request === request) entry.isBroken = raw.socket.destroyed
      throw refusal
    } finally {
      if (entry.request === request) entry.request = undefined
      if (!ending.signal.aborted) idle.refresh()
    }
  }
  framesRoute(server, routes.uploadPart, takePart, { reserves: false })

  server.none(routes.cancelUpload, (call) => cancel(call.params.id, entryOf(call)))
}
