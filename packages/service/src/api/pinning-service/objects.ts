/**
 * The objects of the Pinning Service API, read from requests and written to answers.
 *
 * The request ID of a pin is its CID, as in IPFS Cluster, because the operators, and each owner, have one pin for each CID.
 *
 * @see https://ipfs.github.io/pinning-services-api-spec/
 */

import { createHash } from 'node:crypto'
import { errorMessage } from '@quorate/base'
import {
  BadRequestError,
  type CidString,
  defaultPinOptions,
  type GlobalPinInfo,
  type MultiaddrString,
  type Pin,
  type PinInfoShort,
  type PinOptions,
  parseCid,
  parseMultiaddr,
  type TrackerStatus
} from '@quorate/client/api'
import { isObject } from '@quorate/config'

export type RequestStatus = 'queued' | 'pinning' | 'pinned' | 'failed'
export const requestStatuses: readonly RequestStatus[] = ['queued', 'pinning', 'pinned', 'failed']

const MAX_NAME_CHARACTERS = 255

/** The states of a copy from which each status follows, the one that counts most first. An unreachable peer does not change the status. */
const copyStates: readonly (readonly [RequestStatus, readonly TrackerStatus[]])[] = [
  ['failed', ['pin_error', 'unpin_error']],
  ['queued', ['pin_queued', 'unexpectedly_unpinned']],
  ['pinning', ['pinning']],
  ['pinned', ['pinned']]
]

/** The states of copies that are not finished. */
export const unfinishedStates: ReadonlySet<TrackerStatus> = new Set(
  copyStates.slice(0, -1).flatMap(([, states]) => states)
)

type Copies = Pick<GlobalPinInfo, 'peerMap' | 'allocations'>

/** Callers delete their content when it is `pinned`. So the copies of members that only store matter only if no other member holds the pin. */
export function decidingCopies({ peerMap, allocations }: Copies): readonly PinInfoShort[] {
  const isOnlyStored = allocations.length > 0 && allocations.every((id) => peerMap[id]?.storing !== undefined)
  return Object.values(peerMap).filter(({ storing }) => isOnlyStored || storing === undefined)
}

/** The status of the whole pin. `queued` if no peer has begun with it. */
export function requestStatusOf(info: Copies): RequestStatus {
  const found = new Set(decidingCopies(info).map(({ status }) => status))
  return copyStates.find(([, states]) => states.some((state) => found.has(state)))?.[0] ?? 'queued'
}

/** Why copies of a pin are not finished. */
export function detailsOf({ peerMap }: Pick<GlobalPinInfo, 'peerMap'>): string {
  return Object.values(peerMap)
    .filter(({ error }) => error !== '')
    .map(({ peername, error }) => `${peername}: ${error}`)
    .join('; ')
}

/**
 * When the pin was created, in nanoseconds. Clients use the time of the last pin of a page to ask for the next page, so each pin needs its own. The digits
 * below a millisecond come from the hash of the CID. The milliseconds are always 0, because only the answer to a new pin has them, and the pinset does not.
 */
export function createdOf({ cid, timestampMs }: Pick<Pin, 'cid' | 'timestampMs'>): string {
  const tieBreak = createHash('sha256').update(cid).digest().readUIntBE(0, 6) % 1_000_000
  return withNanoseconds(Math.floor(timestampMs / 1000) * 1000, String(tieBreak).padStart(6, '0'))
}

/** Times in this form are in order when their texts are. */
export const withNanoseconds = (ms: number, digits: string): string =>
  new Date(ms).toISOString().replace('Z', `${digits}Z`)

/** @param created - as `createdOf` returns it */
export function pinStatus(
  pin: Pick<Pin, 'cid' | 'name' | 'origins' | 'metadata'>,
  {
    created,
    status,
    details = '',
    warning
  }: { created: string; status: RequestStatus; details?: string; warning?: string | undefined },
  delegates: readonly MultiaddrString[]
): object {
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
    ...((details || warning) && { info: { ...(details && { status_details: details }), ...(warning && { warning }) } })
  }
}

/** @throws {BadRequestError} naming the field that is wrong */
export function readPin(body: string): { readonly cid: CidString; readonly options: PinOptions } {
  const pin = jsonObject(body, 'the body')
  const { cid, name = '', origins = [], meta = {} } = pin
  if (typeof cid !== 'string' || cid === '') throw new BadRequestError('cid is missing')
  if (typeof name !== 'string' || name.length > MAX_NAME_CHARACTERS)
    throw new BadRequestError(`name must be a text of at most ${MAX_NAME_CHARACTERS} characters`)
  if (!Array.isArray(origins)) throw new BadRequestError('origins must be a list of multiaddresses')
  return {
    cid: field('cid', () => parseCid(cid)),
    options: {
      ...defaultPinOptions,
      name,
      origins: origins.map((origin) => field('origins', () => parseMultiaddr(String(origin)))),
      metadata: readMeta(meta)
    }
  }
}

/** @throws {BadRequestError} unless all values are texts */
export function readMeta(value: unknown): Readonly<Record<string, string>> {
  if (isObject(value) && Object.values(value).every((text) => typeof text === 'string'))
    return value as Record<string, string>
  throw new BadRequestError('meta must be an object with texts as values')
}

/** @throws {BadRequestError} */
export function jsonObject(text: string, what: string): Readonly<Record<string, unknown>> {
  const value = field(what, () => JSON.parse(text) as unknown)
  if (!isObject(value)) throw new BadRequestError(`${what} must be a JSON object`)
  return value
}

function field<T>(name: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw new BadRequestError(`${name}: ${errorMessage(error)}`, { cause: error })
  }
}
