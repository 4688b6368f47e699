/** The methods OPTIONS, GET and HEAD. */

import { ApiError } from '@quorate/client/api'
import { mediaTypeOfName, passiveType } from '@quorate/gateway'
import { BINARY, sendContent } from '../../../api/rest/content-download.ts'
import { DAV_METHODS } from './method-names.ts'
import { type DavRequest, dateOf, etagOf } from './request.ts'

/** The API shares its origin with the web page, so no file gets a type that a browser would run. */
export const typeOf = (name: string): string => passiveType(mediaTypeOfName(name) ?? BINARY)

/** Builds the error for a method that does not fit an entry. */
export function notAllowed(request: DavRequest, message: string): ApiError {
  request.parts.reply.header('Allow', DAV_METHODS.filter((method) => method !== request.raw.method).join(', '))
  return new ApiError('method-not-allowed', message)
}

export async function describeServer(request: DavRequest): Promise<void> {
  // Finder writes only to a server of class 2, which has locks. Microsoft Office needs `MS-Author-Via`.
  request.answer(200, { DAV: '1, 2, 3', 'MS-Author-Via': 'DAV', Allow: DAV_METHODS.join(', ') })
}

export async function read(request: DavRequest): Promise<void> {
  const { path, raw, parts } = request
  const found = await request.existing()
  if (found.content === undefined) throw found.denial
  await request.check(new Map([[path, found]]))
  // `If-Modified-Since` never gives status 304, because a file can change without getting a later time.
  const headers = { ETag: etagOf(found), 'Last-Modified': dateOf(found) }
  if (request.isKnown(found)) return request.answer(304, headers)
  if (found.type === 'directory') {
    if (raw.method === 'HEAD') return request.answer(200, headers)
    throw notAllowed(request, `${path} is a folder. Open this address in a file manager or another WebDAV client`)
  }
  const mediaType = typeOf(found.name)
  if (raw.method === 'GET') return await sendContent(parts.reply, found.content, { mediaType, headers, isAlone: true })
  const ofFile = { 'Content-Type': mediaType, 'Content-Length': String(found.size), 'Accept-Ranges': 'bytes' }
  request.answer(200, { ...headers, ...ofFile })
}
