/**
 * For 0.26.0: that release knows no private content. It cannot decode a pin record that has privacy bits, and it drops
 * `private` from a request. Used by `peer-rpc.ts`.
 */

import { orUndefined } from '@quorate/base'
import { type CidString, type PinOptions, readShareId } from '@quorate/client/api'
import { decodePin, withoutPrivacyBits } from '../../state/pins/pin-codec.ts'
import { decodeEntry } from '../../state/pins/removed-pin.ts'
import type { RpcMethod } from './method.ts'

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype

/** Adds the field by which the called peer recognizes a newer release. Every schema ignores it. */
export const marked = (request: unknown): unknown => (isObject(request) ? { ...request, v: 16 } : request)

/** A request that is no object cannot have the field, but none of those is answered with a pin. */
export const isUnmarked = (request: unknown): boolean => isObject(request) && request.v === undefined

/** It answers `forbidden` to a call that it lacks. The callers of these must tell that from a real refusal. */
export const NEW_CALLS: ReadonlySet<string> = new Set(['Ipfs.visibility', 'Pins.mayReveal'])

const WITH_ENTRIES: ReadonlySet<string> = new Set(['Trash.list', 'Trash.purge', 'Owners.trashed', 'Owners.purge'])

/** Removes the privacy bits from every pin record in an answer. */
export function readableByOld({ name }: Pick<RpcMethod, 'name'>, answer: unknown): unknown {
  const cleared = (bytes: Uint8Array): Uint8Array => {
    if (!WITH_ENTRIES.has(name)) return orUndefined(() => decodePin(bytes)) ? withoutPrivacyBits(bytes) : bytes
    const { record } = decodeEntry(bytes)
    return Buffer.concat([bytes.subarray(0, bytes.length - record.length), withoutPrivacyBits(record)])
  }
  const walk = (value: unknown): unknown => {
    if (value instanceof Uint8Array) return cleared(value)
    if (Array.isArray(value)) return value.map(walk)
    return isObject(value) ? Object.fromEntries(Object.entries(value).map(([key, one]) => [key, walk(one)])) : value
  }
  // A block may look like a record.
  return name.startsWith('Ipfs.') ? answer : walk(answer)
}

interface AskedPin {
  readonly cid: CidString
  options: PinOptions
}

/** Returns the pins that a request asks for, without the shares, which are private in every release. */
export function pinsAskedIn({ name }: Pick<RpcMethod, 'name'>, request: unknown): readonly AskedPin[] {
  const isList = name === 'Pins.pinMany' || name === 'Owners.claim'
  const all = isList ? (request as { requests: AskedPin[] }).requests : name === 'Pins.pin' ? [request as AskedPin] : []
  return all.filter(({ cid }) => readShareId(cid) === undefined)
}
