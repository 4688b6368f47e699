/**
 * Parses and builds the JSON objects of the Pinning Service API.
 *
 * As in IPFS Cluster, the request ID of a pin is its CID. That is unambiguous, because the operators and each owner
 * have at most one pin per CID.
 *
 * @see https://ipfs.github.io/pinning-services-api-spec/
 */

import { createHash } from 'node:crypto'
import {
  BadRequestError,
  type CidString,
  defaultPinOptions,
  type GlobalPinInfo,
  isPrivate,
  type MultiaddrString,
  type Pin,
  type PinInfoShort,
  type PinOptions,
  parseCid,
  parseMultiaddr,
  type TrackerStatus
} from '@quorate/client/api'
import { isObject } from '@quorate/config'
import { orBadRequest } from '@quorate/rules'

export type RequestStatus = 'queued' | 'pinning' | 'pinned' | 'failed'
export const requestStatuses: readonly RequestStatus[] = ['queued', 'pinning', 'pinned', 'failed']

export interface RequestState {
  readonly created: string
  readonly status: RequestStatus
  readonly details?: string
}

const MAX_NAME_CHARACTERS = 255

/**
 * Maps the statuses of copies to the status of the whole pin, in order of precedence: the first row that matches any
 * copy wins.
 */
const copyStates: readonly (readonly [RequestStatus, readonly TrackerStatus[]])[] = [
  ['failed', ['pin_error', 'unpin_error']],
  ['queued', ['pin_queued', 'unexpectedly_unpinned']],
  ['pinning', ['pinning']],
  ['pinned', ['pinned']]
]

/** The statuses of copies that are queued, still being pinned, or failed. */
export const unfinishedStates: ReadonlySet<TrackerStatus> = new Set(
  copyStates.slice(0, -1).flatMap(([, states]) => states)
)

type Copies = Pick<GlobalPinInfo, 'peerMap' | 'allocations'>

/**
 * Returns the copies that determine the status of a pin. Callers delete their own content once the status is `pinned`,
 * so the copies of untrusted storing members are considered only if no other member holds the pin.
 */
export function decidingCopies({ peerMap, allocations }: Copies): readonly PinInfoShort[] {
  const isOnlyStored = allocations.length > 0 && allocations.every((id) => peerMap[id]?.storing !== undefined)
  return Object.values(peerMap).filter(({ storing }) => isOnlyStored || storing === undefined)
}

/**
 * Returns the status of the whole pin. It is `queued` if no peer has started pinning it.
 *
 * @param minimum - with fewer complete copies, a holder that does not respond counts as one that is still pinning
 */
export function requestStatusOf(info: Copies, minimum = 1): RequestStatus {
  const statuses = decidingCopies(info).map(({ status }) => status)
  const found = new Set(statuses)
  const complete = statuses.filter((status) => status === 'pinned').length
  if (found.has('cluster_error') && complete > 0 && complete < minimum) found.add('pinning')
  return copyStates.find(([, states]) => states.some((state) => found.has(state)))?.[0] ?? 'queued'
}

/** Joins the errors of all copies of a pin into one text. */
export function detailsOf({ peerMap }: Pick<GlobalPinInfo, 'peerMap'>): string {
  return Object.values(peerMap)
    .filter(({ error }) => error !== '')
    .map(({ peername, error }) => `${peername}: ${error}`)
    .join('; ')
}

/**
 * Returns the creation time of a pin, with nanoseconds. Callers request the next page by the time of the last pin on a
 * page, so each pin needs a unique time. The digits below a millisecond are therefore filled from a hash of the CID.
 *
 * The milliseconds are always 0. The pinset stores only whole seconds, and the response to a new pin must show the same
 * time as later lists.
 */
export function createdOf({ cid, timestampMs }: Pick<Pin, 'cid' | 'timestampMs'>): string {
  const tieBreak = createHash('sha256').update(cid).digest().readUIntBE(0, 6) % 1_000_000
  return withNanoseconds(Math.floor(timestampMs / 1000) * 1000, String(tieBreak).padStart(6, '0'))
}

/** Formats a time with six more digits after the milliseconds. Times in this format can be compared as strings. */
export const withNanoseconds = (ms: number, digits: string): string =>
  new Date(ms).toISOString().replace('Z', `${digits}Z`)

/** Builds the `PinStatus` object of the specification. `created` must be in the format that `createdOf` returns. */
export function pinStatus(
  pin: Pick<Pin, 'cid' | 'name' | 'origins' | 'metadata' | 'private'>,
  { created, status, details = '', warning }: RequestState & { readonly warning?: string | undefined },
  delegates: readonly MultiaddrString[]
): object {
  const info = {
    ...(details && { status_details: details }),
    ...(warning && { warning }),
    ...(isPrivate(pin) && { private: 'true' })
  }
  return {
    requestid: pin.cid,
    status,
    created,
    pin: {
      cid: pin.cid,
      ...(pin.name === '' ? {} : { name: pin.name }),
      ...(pin.origins.length === 0 ? {} : { origins: pin.origins }),
      ...(Object.keys(pin.metadata).length === 0 ? {} : { meta: pin.metadata })
    },
    delegates,
    ...(Object.keys(info).length > 0 && { info })
  }
}

/** Parses the `Pin` object in a request body. @throws {BadRequestError} with a message that names the invalid field */
export function readPin(body: string): { readonly cid: CidString; readonly options: PinOptions } {
  const pin = jsonObject(body, 'the body')
  const { cid, name = '', origins = [], meta = {} } = pin
  if (typeof cid !== 'string' || cid === '') throw new BadRequestError('cid is missing')
  if (typeof name !== 'string' || name.length > MAX_NAME_CHARACTERS)
    throw new BadRequestError(`name must be a text of at most ${MAX_NAME_CHARACTERS} characters`)
  if (!Array.isArray(origins)) throw new BadRequestError('origins must be a list of multiaddresses')
  return {
    cid: orBadRequest('cid', () => parseCid(cid)),
    options: {
      ...defaultPinOptions,
      name,
      origins: origins.map((origin) => orBadRequest('origins', () => parseMultiaddr(String(origin)))),
      metadata: readMeta(meta)
    }
  }
}

/** @throws {BadRequestError} unless the value is an object whose values are all strings */
export function readMeta(value: unknown): Readonly<Record<string, string>> {
  if (isObject(value) && Object.values(value).every((text) => typeof text === 'string'))
    return value as Record<string, string>
  throw new BadRequestError('meta must be an object with texts as values')
}

/** @throws {BadRequestError} if the text is not a JSON object */
export function jsonObject(text: string, what: string): Readonly<Record<string, unknown>> {
  const value = orBadRequest(what, () => JSON.parse(text) as unknown)
  if (!isObject(value)) throw new BadRequestError(`${what} must be a JSON object`)
  return value
}
