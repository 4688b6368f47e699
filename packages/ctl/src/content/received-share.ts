/**
 * Reads somebody else's share from the gateway that its link names. The recipient learns no CID, so the bytes cannot be
 * verified, and a download that breaks off starts again. No credentials are sent. Used by `cat` and `get`.
 */

import { once } from 'node:events'
import type { ClientRequest, IncomingMessage } from 'node:http'
import { ApiError, readLinkId, shareIdIn, TransportError } from '@quorate/client'
import type { Arguments } from '../arguments.ts'
import { type Context, readTimeout } from '../context.ts'
import { CtlError, errorMessage, exitCodes } from '../io.ts'
import { printable } from '../layout.ts'
import { pinOfShare } from './own-share.ts'

const MAX_MESSAGE_CHARACTERS = 300

/** Returns the operand as a URL if it is the link of a share whose pin the caller cannot see at its own peer. */
export async function receivedLink(args: Arguments, context: Context): Promise<URL | undefined> {
  const text = args.operands[0]!.trim().replace(/^<(.*)>$/s, '$1')
  const [id, url] = [shareIdIn(text), URL.parse(text)]
  if (id === undefined || !readLinkId(id) || !url?.protocol.startsWith('http') || args.has('at')) return undefined
  // A recipient needs neither a peer nor a token.
  const pin = await pinOfShare(id, context).catch((error: unknown) => {
    if (!(error instanceof ApiError || error instanceof TransportError)) throw error
  })
  return pin === undefined ? url : undefined
}

/** Yields the TAR file of what a link names. */
export async function* fetchTar(link: URL, args: Arguments, context: Context): AsyncGenerator<Uint8Array> {
  const url = Object.assign(new URL(link), { search: 'format=tar', hash: '' })
  const timeoutMs = readTimeout(args)
  const signal = AbortSignal.any([context.signal, ...(timeoutMs > 0 ? [AbortSignal.timeout(timeoutMs)] : [])])
  const viaProxy = args.has('proxy')
    ? (await import('../link-options.ts')).readLinkOptions(args).openRequest
    : undefined
  const open = viaProxy ?? process.getBuiltinModule(url.protocol === 'https:' ? 'node:https' : 'node:http').request
  const request = open(url, {
    signal,
    rejectUnauthorized: !args.flag('no-check-certificate')
  } as object) as ClientRequest
  // After the answer has begun, a failure also ends its body.
  request.on('error', () => undefined)
  try {
    const [response] = (await once(request.end(), 'response')) as [IncomingMessage]
    if (response.statusCode === 200) return yield* response
    const isText = response.headers['content-type']?.startsWith('text/plain') === true
    const start = isText ? String((await response[Symbol.asyncIterator]().next()).value ?? '') : ''
    const reason = start.slice(0, MAX_MESSAGE_CHARACTERS).trim() || response.statusMessage
    throw new CtlError(printable(`${url.host} answers with status ${response.statusCode}: ${reason}`), {
      exitCode: exitCodes.refused
    })
  } catch (cause) {
    context.signal.throwIfAborted()
    if (cause instanceof CtlError) throw cause
    throw new Error(`cannot read the share from ${url.host}: ${errorMessage(cause)}`, { cause })
  } finally {
    request.destroy()
  }
}
