/** Chooses the function for a WebDAV method, and gives its errors the statuses that WebDAV clients expect. */

import { errorMessage } from '@quorate/base'
import { ApiError, type ErrorCode } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import { lock, unlock } from './locking.ts'
import type { DavMethod } from './method-names.ts'
import { findProperties, patchProperties } from './properties.ts'
import { describeServer, read } from './reading.ts'
import { type DavParts, DavRequest } from './request.ts'
import { makeFolder, put, remove, transfer } from './writing.ts'

const METHODS: Readonly<Record<DavMethod, (request: DavRequest) => Promise<void>>> = {
  OPTIONS: describeServer,
  GET: read,
  HEAD: read,
  PROPFIND: findProperties,
  PROPPATCH: patchProperties,
  PUT: put,
  DELETE: remove,
  MKCOL: makeFolder,
  COPY: transfer,
  MOVE: transfer,
  LOCK: lock,
  UNLOCK: unlock
}

const STATUSES: Partial<Record<ErrorCode, number>> = {
  'file-changed': 412,
  'over-quota': 507,
  'no-leader': 503,
  'peer-unreachable': 503,
  'not-enough-allocations': 503,
  'read-only': 403
}

export async function answerDav(method: DavMethod, parts: DavParts): Promise<void> {
  try {
    await METHODS[method](new DavRequest(parts))
  } catch (cause) {
    const status = STATUSES[codeOf(cause)]
    throw status === undefined ? cause : new ApiError(codeOf(cause), errorMessage(cause), { status, cause })
  }
}
