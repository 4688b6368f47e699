/**
 * Answers a request for a share that has failed. Most errors name a block by its CID, so the recipient gets only the
 * general message of their code. Called by `gateway.ts`.
 */

import { ApiError, errorCodes, isShareId } from '@quorate/client/api'
import { retryAfter } from '@quorate/http'
import type { FastifyReply } from 'fastify'
import { errorResponse, ShareError } from '../errors.ts'
import { acceptedTypes } from '../request.ts'
import { noticePage, PAGE_HEADERS, topLinkOf } from './share-page.ts'

/** Whether the segments of a path begin with `share` and an ID. */
export const isOfShare = ([first, id = '']: readonly string[]): boolean => first === 'share' && isShareId(id)

/** Returns the error that the recipient may see. */
function forRecipient(error: unknown): ApiError {
  if (error instanceof ShareError) return error
  const { status, code } = errorResponse(error)
  const retryAfterMs = error instanceof ApiError ? error.retryAfterMs : undefined
  return new ShareError(code, `cannot send this part of the share: ${errorCodes[code].message}`, {
    status,
    retryAfterMs
  })
}

/** A person with a browser gets a page that says why the link shows nothing. */
export function sendShareFailure(reply: FastifyReply, path: string, failure: unknown): FastifyReply {
  const { raw, method } = reply.request
  const error = forRecipient(failure)
  const { status, code, headers, body } = errorResponse(error)
  reply.removeHeader('content-disposition').code(status)
  if (!acceptedTypes(raw).includes('text/html') || (status !== 404 && status !== 410))
    return reply.headers({ ...retryAfter(error, status), ...headers }).send(body)
  const html =
    code === 'content-denied'
      ? noticePage('This is not available', 'The operators of this service have blocked it.')
      : status === 410
        ? noticePage(
            'This is no longer shared',
            'The link has expired or was turned off. Ask the sender for a new link.'
          )
        : noticePage('This was not found', 'The shared folder has nothing at this address.', topLinkOf(path))
  return reply
    .headers({ ...PAGE_HEADERS, 'content-type': 'text/html; charset=utf-8' })
    .send(method === 'HEAD' ? undefined : html)
}
