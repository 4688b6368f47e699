/**
 * Creates access tokens and encodes the record that the cluster stores for each. The record contains only a hash of the
 * token's text, so a record that is read from a peer or a backup cannot be used as a token. `ops.ts` puts records into
 * the log, and `http/src/authenticate.ts` checks tokens.
 *
 * The text of a token is `quorate_<id>_<secret>`. The secret has 256 random bits and cannot be guessed, so a fast hash
 * is enough. The secret of an upload URL has the same form, so code that redacts tokens also redacts upload URLs.
 *
 * A token can be limited to one owner, to some IPNS names or to one upload. These limits are appended to the record.
 * They are also part of the hash, so a record that has lost its limits matches no token.
 */

import { randomBytes } from 'node:crypto'
import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import { accessRoles, BadRequestError, parseOwnerName } from '@quorate/client/api'
import type { StoredToken, TokenRequest } from '@quorate/ports'
import { hashToken, isLimited, MAX_LABEL_CHARACTERS, type TokenLimits } from '@quorate/rules'
import * as codec from '../codec.ts'

/**
 * Maximum number of tokens without limits. It is far above what a cluster needs, and bounds the memory that tokens use
 * on every peer.
 */
export const MAX_TOKENS = 1000
/**
 * Maximum number of records of each kind: tokens without limits (`plain`), tokens for an owner or for some names
 * (`limited`), and upload URLs (`uploads`). These numbers decide the result of log commands, so all servers must use
 * the same ones.
 */
export const tokenLimits = { plain: MAX_TOKENS, limited: 30_000, uploads: 50_000 } as const
const MAX_LABELS = 32
const MAX_NAME_CHARACTERS = 128
const HASH_BYTES = 32

/** @throws {BadRequestError} if the limits are invalid, or are not allowed with the role */
function checkLimits({ role, owner, names, upload }: TokenLimits & Pick<StoredToken, 'role'>): void {
  if (role === 'admin' && (owner ?? names ?? upload) !== undefined)
    throw new BadRequestError('a token for an owner or for some names cannot have the role admin')
  if (owner !== undefined) parseOwnerName(owner)
  if (names === undefined) return
  if (role !== 'pin') throw new BadRequestError(`a token that publishes names needs the role pin, not ${role}`)
  if (names.length === 0 || names.length > MAX_LABELS)
    throw new BadRequestError(`a token may be limited to between 1 and ${MAX_LABELS} names, not ${names.length}`)
  if (names.some((label) => label.length > MAX_LABEL_CHARACTERS))
    throw new BadRequestError(`the label of a name has at most ${MAX_LABEL_CHARACTERS} characters`)
}

/**
 * Generates a token. Returns its secret text, and the record that the cluster stores.
 *
 * @throws {BadRequestError} if the name is too long, the expiry is in the past, or the limits do not fit the role
 */
export function createToken(request: TokenRequest, nowMs: number): { text: string; record: StoredToken } {
  const { name, role, expireAtMs, owner, names, upload } = request
  const limits = { ...(owner !== undefined && { owner }), ...(names && { names }), ...(upload && { upload }) }
  checkLimits(request)
  if (name.length > MAX_NAME_CHARACTERS)
    throw new BadRequestError(`the name of a token may have ${MAX_NAME_CHARACTERS} characters, not ${name.length}`)
  if (expireAtMs !== undefined && expireAtMs <= nowMs)
    throw new BadRequestError(`a token cannot expire in the past, at ${new Date(expireAtMs).toISOString()}`)
  const id = randomBytes(6).toString('hex')
  const text = `quorate_${id}_${randomBytes(32).toString('base64url')}`
  return { text, record: { id, name, role, createdMs: nowMs, expireAtMs, ...limits, hash: hashToken(text, limits) } }
}

export function encodeTokenRecord(record: StoredToken): Uint8Array {
  const writer = new ByteWriter()
  writer.string(record.id)
  writer.string(record.name)
  writer.string(record.role)
  writer.varint(record.createdMs)
  writer.varint(record.expireAtMs ?? 0)
  writer.bytes(record.hash)
  if (!isLimited(record)) return writer.finish()
  const { owner = '', names = [], upload } = record
  codec.strings.write(writer.string(owner), names)
  if (upload !== undefined) writer.varint(upload.maxBytes).string(upload.issuer ?? '')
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
  // The hash is copied, because `bytes` may be a view into a larger buffer.
  const hash = new Uint8Array(reader.bytes())
  const limits = reader.remaining === 0 ? {} : readLimits(reader)
  reader.end()
  const role = accessRoles.find((known) => known === roleName)
  if (!/^[0-9a-f]{12}$/.test(id) || role === undefined || hash.length !== HASH_BYTES)
    throw new MalformedError('it is not the record of an access token')
  if (name.length > MAX_NAME_CHARACTERS) throw new MalformedError('the name of an access token is too long')
  const record = { id, name, role, createdMs, expireAtMs, ...limits, hash }
  codec.orMalformed(() => checkLimits(record))
  return record
}

function readLimits(reader: ByteReader): TokenLimits {
  const owner = reader.string()
  const names = codec.strings.read(reader)
  const upload = reader.remaining > 0 && { maxBytes: reader.varint(), issuer: reader.string() || undefined }
  const limits = { ...(owner !== '' && { owner }), ...(names.length > 0 && { names }), ...(upload && { upload }) }
  if (!isLimited(limits)) throw new MalformedError('the limits of an access token are empty')
  return limits
}
