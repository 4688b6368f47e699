/**
 * Access tokens: their text, and the record that the cluster stores. The record has a hash of the text and not the text, so nobody can use what a peer or
 * a backup contains. `ops.ts` puts records into the log, and `http/authenticate.ts` checks tokens.
 *
 * A text is `quorate_<id>_<secret>`. The secret has 256 random bits, so a fast hash is enough, and guesses are hopeless.
 */

import { createHash, randomBytes, timingSafeEqual } from 'node:crypto'
import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import { type AccessTokenRequest, accessRoles, BadRequestError } from '@quorate/client/api'
import type { StoredToken } from '../ports.ts'

/** Far above what a cluster needs. Limits the memory that tokens use on all peers. */
export const MAX_TOKENS = 1000
const MAX_NAME_CHARACTERS = 128
const HASH_BYTES = 32
const TEXT = /^quorate_([0-9a-f]{12})_[A-Za-z0-9_-]{43}$/

/** The ID of a token; undefined if the text has not the form of one. */
export const idOfToken = (text: string): string | undefined => TEXT.exec(text)?.[1]

const hashOf = (text: string): Buffer => createHash('sha256').update(text).digest()

/** Whether the record is that of the token. The duration reveals nothing about the secret. */
export const isTokenOf = (text: string, { hash }: StoredToken): boolean => timingSafeEqual(hashOf(text), hash)

/** @throws {BadRequestError} if the name is too long or the time has passed */
export function createToken(request: AccessTokenRequest, nowMs: number): { text: string; record: StoredToken } {
  const { name, role, expireAtMs } = request
  if (name.length > MAX_NAME_CHARACTERS)
    throw new BadRequestError(`the name of a token may have ${MAX_NAME_CHARACTERS} characters, not ${name.length}`)
  if (expireAtMs !== undefined && expireAtMs <= nowMs)
    throw new BadRequestError(`a token cannot expire in the past, at ${new Date(expireAtMs).toISOString()}`)
  const id = randomBytes(6).toString('hex')
  const text = `quorate_${id}_${randomBytes(32).toString('base64url')}`
  return { text, record: { id, name, role, createdMs: nowMs, expireAtMs, hash: hashOf(text) } }
}

export function encodeTokenRecord(record: StoredToken): Uint8Array {
  const writer = new ByteWriter()
  writer.string(record.id)
  writer.string(record.name)
  writer.string(record.role)
  writer.varint(record.createdMs)
  writer.varint(record.expireAtMs ?? 0)
  writer.bytes(record.hash)
  return writer.finish()
}

/** @throws {MalformedError} if the bytes are not exactly one record */
export function decodeTokenRecord(bytes: Uint8Array): StoredToken {
  const reader = new ByteReader(bytes)
  const id = reader.string()
  const name = reader.string()
  const roleName = reader.string()
  const createdMs = reader.varint()
  const expireAtMs = reader.varint() || undefined
  const hash = reader.bytes()
  reader.end()
  const role = accessRoles.find((known) => known === roleName)
  if (!/^[0-9a-f]{12}$/.test(id) || role === undefined || hash.length !== HASH_BYTES)
    throw new MalformedError('it is not the record of an access token')
  if (name.length > MAX_NAME_CHARACTERS) throw new MalformedError('the name of an access token is too long')
  return { id, name, role, createdMs, expireAtMs, hash }
}
