/**
 * The routes for single-use upload URLs. `/upload-urls` creates a URL, and a web page of any origin can then send its
 * files to `/upload/<secret>`. Before the body is read, a log command marks the secret as used. So a URL works only
 * once in the whole cluster, even if that upload fails.
 */

import type { IncomingMessage } from 'node:http'
import {
  type AddedOutput,
  ApiError,
  accessTokenId,
  BadRequestError,
  blockFramesType,
  type ErrorCode,
  encodeLine,
  NotEnoughAllocationsError,
  routes,
  UnauthorizedError,
  type UploadUrlRequest
} from '@quorate/client/api'
import { baseOf } from '@quorate/config'
import {
  abortWithToken,
  callerOf,
  checkRole,
  codeOf,
  confirmAdmitted,
  headersOf,
  linkShare,
  pacerOf,
  peerFor,
  type RouteServer,
  readUpload,
  refusalOr,
  rememberSender,
  requestBudget,
  type Sender
} from '@quorate/http'
import type { AddEntry } from '@quorate/ipfs'
import type { AccessTokens, ClusterPeer, StoredToken, TokenRequest } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import type { FastifyRequest } from 'fastify'
import { discreetError } from '../discreet-error.ts'
import { lacksCopies } from './add.ts'

const DEFAULT_BYTES = 100_000_000
const DEFAULT_MS = 600_000
const LONGEST_MS = 24 * 3_600_000
/** Tolerance above the longest lifetime of a URL, because the caller computes the expiry with its own clock. */
const CLOCK_MARGIN_MS = 60_000
/**
 * Maximum number of files and folders in one upload. The byte limit alone is not enough, because empty files and
 * folders take space too.
 */
const MAX_PARTS = 1000
/**
 * Allowance for names, folders and the links between blocks. An upload may store twice its byte limit plus this many
 * bytes.
 */
const STRUCTURE_BYTES = 16_384
/** The errors whose messages are about the URL or the files that were sent, and not about the owner or the cluster. */
const ABOUT_UPLOAD: readonly ErrorCode[] = ['bad-request', 'too-large', 'content-denied', 'unauthorized']

export const isUploadUrl = (request: FastifyRequest): boolean => request.routeOptions.url === routes.upload.path
export const isForm = ({ headers }: IncomingMessage): boolean =>
  /^multipart\/form-data/i.test(headers['content-type'] ?? '')

/** Returns the URL of this API: `publicUrl`, or if that is empty, the address to which the request was sent. */
export function baseUrlFor({ raw, protocol }: FastifyRequest, publicUrl: string): string {
  const { isHttps, prefix = '' } = callerOf(raw)
  return publicUrl ? baseOf(publicUrl) : `${isHttps ? 'https' : protocol}://${raw.headers.host ?? 'localhost'}${prefix}`
}

/**
 * @param publicUrl - the public URL of this API. If it is empty, an upload URL gets the address that the caller used to
 *   request it
 */
export function uploadUrlRoutes(server: RouteServer, peer: ClusterPeer, tokens: AccessTokens, publicUrl: string): void {
  server.object(routes.uploadUrl, async ({ body, sender, signal }, request) => {
    const terms = termsFor(sender!, body)
    const { token, expireAtMs } = await tokens.create(terms, { signal })
    const url = baseUrlFor(request, publicUrl) + routes.upload.path.replace(':name', token)
    return { url, maxBytes: terms.upload!.maxBytes, expireAtMs }
  })

  server.app.addHook('onRequest', (request, _reply, done) => {
    // Override the content type of a body that is not a form, so that Fastify passes it on as a stream instead of
    // reading it into memory.
    if (isUploadUrl(request) && !isForm(request.raw)) request.raw.headers['content-type'] = blockFramesType
    done()
  })
  server.raw(routes.upload, async ({ params, query, signal: gone }, { raw }, reply) => {
    const ended = new AbortController()
    const signal = AbortSignal.any([gone, ended.signal])
    const admit = ({ owner }: StoredToken): void =>
      requestBudget.begin(owner === undefined ? 'upload URLs' : `the owner ${owner}`, reply.raw)
    let root: AddedOutput | undefined
    try {
      // Check this peer's capacity first, so that a busy peer refuses the request without consuming the URL. That is
      // possible only if the URL has already been replicated to this peer.
      const known = tokens.get(accessTokenId(params.name))
      if (known?.upload !== undefined) admit(known)
      const record = await tokens.spend(params.name, { signal })
      if (record?.upload === undefined)
        throw new UnauthorizedError('unauthorized: this upload URL is wrong, was used, or has ended')
      const sender = senderFor(record, tokens)
      admit(record)
      rememberSender(raw, sender)
      abortWithToken(raw, reply.raw, ended)
      const parts = isForm(raw)
        ? readUpload(raw, signal)
        : plainBody(raw, query.name, signal, () => confirmAdmitted(sender, signal))
      const entries = within(record.upload.maxBytes, query.wrapWithDirectory, parts)
      const onBlock = limitStored(record.upload.maxBytes)
      // A body that is not a form has no file name. An empty `name` asks for a pin without a name.
      const options = {
        ...query,
        autoName: isForm(raw) && !URL.parse(raw.url!, 'http://peer')?.searchParams.has('name')
      }
      for await (const output of peerFor(peer, sender).content.add(entries, options, {
        signal,
        onBlock,
        keepsName: true
      }))
        root = output
    } catch (error) {
      const cause = refusalOr(error, signal)
      throw ABOUT_UPLOAD.includes(codeOf(cause)) ? cause : discreetError(cause)
    }
    // The message leaves out the causes, which name the peers.
    if (lacksCopies(root!, query))
      throw new NotEnoughAllocationsError(`${root!.cid} is pinned, but has fewer copies than its minimum`)
    reply.raw.writeHead(200, { ...headersOf(reply), 'Content-Type': 'application/json' })
    reply.raw.end(encodeLine(routes.upload.answer.codec, root!))
  })
}

/**
 * Builds the token request for an upload URL, with defaults for the size and the expiry.
 *
 * @throws {ApiError} if the sender may not create such a URL
 */
function termsFor(sender: Sender, request: UploadUrlRequest): TokenRequest {
  const nowMs = clusterClock.now()
  const { owner = sender.owner, maxBytes = DEFAULT_BYTES, expireAtMs = nowMs + DEFAULT_MS } = request
  // An upload URL must become invalid with the token that created it, but this cluster would not learn when a token of
  // another datacenter is revoked.
  if (sender.datacenter !== undefined) throw new ApiError('forbidden', 'another datacenter cannot create an upload URL')
  if (owner !== sender.owner) checkRole(sender, 'admin')
  if (maxBytes < 1) throw new BadRequestError(`the size of an upload must be at least 1 byte, not ${maxBytes}`)
  if (expireAtMs > nowMs + LONGEST_MS + CLOCK_MARGIN_MS)
    throw new BadRequestError(`an upload URL lasts at most 24h, not until ${new Date(expireAtMs).toISOString()}`)
  return {
    name: '',
    role: 'pin',
    ...(owner !== undefined && { owner }),
    expireAtMs: Math.min(expireAtMs, sender.token?.expireAtMs ?? expireAtMs),
    upload: { maxBytes, issuer: sender.tokenId }
  }
}

/**
 * Returns the sender as which the upload runs. The upload is aborted if the token that issued the URL expires or is
 * revoked.
 */
function senderFor({ id, owner, upload }: StoredToken, tokens: AccessTokens): Sender {
  const sender = { name: `upload URL ${id}`, role: 'pin', owner } as const
  const issuer = upload?.issuer
  if (issuer === undefined) return sender
  const expireAtMs = tokens.get(issuer)?.expireAtMs
  return {
    ...sender,
    token: { id: issuer, tokens, expireAtMs },
    hasValidToken: () =>
      tokens.get(issuer) !== undefined && clusterClock.now() < (expireAtMs ?? Number.POSITIVE_INFINITY)
  }
}

/** Yields a request body that is not a form as an upload of one file. */
export async function* plainBody(
  request: IncomingMessage,
  name: string,
  signal: AbortSignal,
  confirm: () => Promise<void>
): AsyncGenerator<AddEntry> {
  const pace = pacerOf(linkShare(request, signal), signal)
  async function* pieces(): AsyncGenerator<Uint8Array> {
    for await (const piece of request.iterator({ destroyOnReturn: false })) {
      await pace(piece.length)
      yield piece
    }
  }
  const content = { [Symbol.asyncIterator]: pieces }
  yield { path: name.replaceAll('/', '_').replace(/^\.{0,2}$/, 'file'), type: 'file', content }
  await confirm()
}

/** Returns a function that adds up the sizes of an upload's blocks, and throws before too many bytes are stored. */
function limitStored(maxBytes: number): (blockBytes: number) => void {
  const most = 2 * maxBytes + STRUCTURE_BYTES
  let bytes = 0
  return (blockBytes) => {
    bytes += blockBytes
    if (bytes > most)
      throw new ApiError(
        'too-large',
        `this upload URL takes ${maxBytes} bytes of files, and ${most} with their names and folders`
      )
  }
}

/**
 * Yields the files of an upload, and throws when they exceed the limits of its URL. The text fields of a form count
 * towards the limits, but are not stored.
 */
async function* within(maxBytes: number, isWrapped: boolean, parts: AsyncIterable<AddEntry>): AsyncGenerator<AddEntry> {
  let [bytes, count] = [0, 0]
  let top: string | undefined
  async function* counted(content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const piece of content) {
      bytes += piece.length
      if (bytes > maxBytes) throw new ApiError('too-large', `this upload URL takes at most ${maxBytes} bytes`)
      yield piece
    }
  }
  for await (const { path, type, content } of parts) {
    if (++count > MAX_PARTS) throw new ApiError('too-large', `an upload URL takes at most ${MAX_PARTS} files`)
    if (path === '') {
      for await (const _piece of counted(content));
      continue
    }
    if (top !== undefined && !isWrapped && !path.startsWith(`${top}/`))
      throw new BadRequestError('several files need ?wrap-with-directory=true')
    top ??= path.split('/')[0]
    yield { path, type, content: counted(content) }
  }
  if (top === undefined) throw new BadRequestError('the form has no file')
}
