/** The routes under `/add/uploads`, which keep the uploads in parts (`parted-upload.ts`) between their requests. */

import { randomUUID } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { BoundedMap, errorMessage, untilAborted } from '@quorate/base'
import {
  ApiError,
  defaultAddOptions,
  type ErrorCode,
  routes,
  UnauthorizedError,
  type UploadProgress
} from '@quorate/client/api'
import {
  type Call,
  codeOf,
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

/** What remains of an upload. It must not refer to any block, as the upload's own error may. */
interface Ended {
  readonly sender: string
  readonly outcome: UploadProgress | { readonly code: ErrorCode; readonly message: string }
}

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
  const ended = new BoundedMap<string, Ended>(MAX_ENDED)

  function entryOf({ params: { id }, sender }: Call<{ readonly id: string }, unknown, undefined>): Entry {
    const entry = running.get(id)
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
      throw new ApiError('too-many-streams', `${MAX_UPLOADS} uploads in parts are running already. Use POST /add`)
    const [id, ending] = [randomUUID(), new AbortController()]
    const signal = AbortSignal.any([ending.signal, stopping, ...(parts.start ? [parts.start.interrupted()] : [])])
    // With another account than its requests have, the upload would pause to let its own parts pass.
    const share = requestBudget.open(memoryBySignal.get(own)?.account.name || undefined)
    memoryBySignal.set(signal, share)
    const { pin, defaultName, ...flags } = query
    const upload = new PartedUpload({
      content: peerFor(parts.peer, sender).content,
      options: { ...defaultAddOptions, ...pin, ...flags, autoName: defaultName !== undefined },
      defaultName: defaultName ?? '',
      denyList: parts.denyList,
      pace: pacerOf(share, signal),
      signal
    })
    const idle = setTimeout(() => void (entry.request ?? cancel(id, entry)), IDLE_MS).unref()
    const entry: Entry = { upload, owner, sender: keyOf(sender), ending, idle }
    running.set(id, entry)
    const forget = (outcome: Ended['outcome']): void => {
      ending.abort(notFound(id))
      clearTimeout(idle)
      requestBudget.close(share)
      running.delete(id)
      ended.set(id, { sender: entry.sender, outcome })
    }
    upload.result.then(
      (root) => forget({ frames: upload.frames, root }),
      (error: unknown) => forget({ code: codeOf(error), message: errorMessage(error) })
    )
    try {
      return { id, allocations: await untilAborted(upload.holders, own) }
    } catch (error) {
      await cancel(id, entry)
      throw error
    }
  })

  /** Answers for an upload that has ended. An error is reported once, so that a caller that retries starts over. */
  function repeat({ params: { id }, query }: PartCall, { outcome }: Ended): UploadProgress {
    if ('code' in outcome) {
      ended.delete(id)
      throw new ApiError(outcome.code, outcome.message)
    }
    if (outcome.root?.cid !== query.root) throw notFound(id)
    return outcome
  }

  async function takePart(frames: FrameGroups, call: PartCall, raw: IncomingMessage): Promise<UploadProgress> {
    const { id } = call.params
    const past = ended.get(id)
    if (past?.sender === keyOf(call.sender)) return repeat(call, past)
    const entry = entryOf(call)
    const { upload, ending, idle } = entry
    // The sender has given up the earlier request, although its connection may still look alive here.
    entry.request?.replaced.abort()
    entry.request?.raw.destroy()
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
      if (!raw.socket.destroyed && 'code' in (ended.get(id)?.outcome ?? {})) ended.delete(id)
      throw refusal
    } finally {
      if (entry.request === request) entry.request = undefined
      if (!ending.signal.aborted) idle.refresh()
    }
  }
  framesRoute(server, routes.uploadPart, takePart, { reserves: false })

  server.none(routes.cancelUpload, (call) => cancel(call.params.id, entryOf(call)))
}
