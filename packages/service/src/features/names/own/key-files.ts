/**
 * Generates the keys of names, and reads and writes them in the formats of `ipfs key export`. Error messages in this
 * file must never contain any part of a key.
 */

import { createPrivateKey } from 'node:crypto'
import { generateKeyPair, privateKeyFromProtobuf, privateKeyFromRaw, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { errorMessage } from '@quorate/base'
import { BadRequestError, decodeText } from '@quorate/client/api'
import type { CreateNameOptions, KeyFormat, KeyType } from '@quorate/ports'
import type { StoredName } from '../../../state/names/stored-name.ts'

export const MAX_KEY_FILE_BYTES = 16 * 1024
const RSA_BITS = [2048, 3072, 4096]
/** The allowed sizes of an RSA key. Kubo rejects records that are signed with a smaller or larger key. */
const RSA_MODULUS_BYTES = { min: 256, max: 1024 }

export type NameKey = Pick<StoredName, 'id' | 'keyType' | 'key'>

const describe = (key: PrivateKey): NameKey => ({
  id: peerIdFromPrivateKey(key).toString(),
  keyType: key.type.toLowerCase() as KeyType,
  key: privateKeyToProtobuf(key)
})

export async function generateKey({ keyType = 'ed25519', bits }: CreateNameOptions): Promise<NameKey> {
  if (keyType === 'ed25519') {
    if (bits !== undefined) throw new BadRequestError(`only an RSA key has a size, and this one should have ${bits}`)
    return describe(await generateKeyPair('Ed25519'))
  }
  if (bits !== undefined && !RSA_BITS.includes(bits))
    throw new BadRequestError(`an RSA key can have ${RSA_BITS.join(', ')} bits, not ${bits}`)
  return describe(await generateKeyPair('RSA', bits ?? 2048))
}

const unreadable = (reason: string): Error => new BadRequestError(`cannot import the key: ${reason}`)

/**
 * Refuses a key file that is empty or too large.
 *
 * @throws {BadRequestError}
 */
export function checkKeyFileSize({ length }: Uint8Array): void {
  if (length === 0) throw unreadable('the file is empty')
  if (length > MAX_KEY_FILE_BYTES)
    throw unreadable(`the file has ${length} bytes, and a key has at most ${MAX_KEY_FILE_BYTES}`)
}

const NO_KEY = 'it is no private key in the format libp2p-protobuf-cleartext or pem-pkcs8-cleartext'
// The parser's error is not attached as the cause, because it may quote the key.
const noKey = (): Error => unreadable(NO_KEY)

/** The first byte of a private key in libp2p's protobuf encoding. */
const PROTOBUF_START = 0x08

function textOf(file: Uint8Array): string {
  try {
    return decodeText(file)
  } catch (error) {
    throw unreadable(`${NO_KEY}. As PEM, ${errorMessage(error)}`)
  }
}

/** Parses a private key in protobuf or PEM format. Returns undefined for a PEM key of an unsupported type. */
function parseKeyFile(file: Uint8Array): PrivateKey | undefined {
  checkKeyFileSize(file)
  // A key in protobuf is not text.
  const text = file[0] === PROTOBUF_START ? '' : textOf(file)
  if (/-----BEGIN ENCRYPTED |Proc-Type: 4,ENCRYPTED/.test(text))
    throw unreadable('it is encrypted. Decrypt it first: openssl pkey -in FILE')
  try {
    const start = text.indexOf('-----BEGIN ')
    return start < 0 ? privateKeyFromProtobuf(file) : fromPem(text.slice(start).replace(/\r\n?/g, '\n'))
  } catch {
    throw noKey()
  }
}

/**
 * Refuses an RSA key that is too large for an owner, because signing with a large key blocks the main thread. This
 * check does not sign anything itself.
 *
 * @throws {BadRequestError}
 */
export function checkCheapKey(file: Uint8Array): void {
  const key = parseKeyFile(file)
  if (key?.type !== 'RSA') return
  const { n, d, p, q, dp, dq, qi, e } = key.jwk
  const fit = (bytes: number, ...parts: (string | undefined)[]): boolean =>
    parts.every((part = '') => Buffer.from(part, 'base64url').length <= bytes)
  // The limits allow one extra byte, because a number may be encoded with a leading zero.
  if (!fit(513, n, d) || !fit(257, p, q, dp, dq, qi) || !fit(8, e))
    throw unreadable('the RSA key of an owner may have at most 4096 bits')
}

/**
 * Reads and validates a key file.
 *
 * @throws {BadRequestError} unless the file contains a private key whose signatures Kubo accepts
 */
export async function readKeyFile(file: Uint8Array): Promise<NameKey> {
  const key = parseKeyFile(file)
  let isWhole = false
  try {
    const probe = Buffer.from('probe')
    isWhole = key !== undefined && (await key.publicKey.verify(probe, await key.sign(probe)))
  } catch {
    // Newer releases of Node.js throw when signing with a key whose parts do not match. That key is reported as damaged
    // below.
  }
  // ECDSA is refused because the library encodes its signatures differently from what Kubo verifies.
  if (key === undefined || key.type === 'ECDSA')
    throw unreadable('its type is not supported. These are: Ed25519, RSA, and secp256k1 as a protobuf')
  if (!isWhole) throw unreadable('it is damaged: its public part does not match its private part')
  if (key.type === 'RSA') {
    const bytes = Buffer.from(key.jwk.n ?? '', 'base64url').length
    if (bytes < RSA_MODULUS_BYTES.min || bytes > RSA_MODULUS_BYTES.max)
      throw unreadable(`an RSA key needs 2048 to 8192 bits, and this one has ${8 * bytes}`)
  }
  return describe(key)
}

/** Parses a private key in PEM format. Returns undefined unless it is an RSA or Ed25519 key. */
function fromPem(text: string): PrivateKey | undefined {
  const key = createPrivateKey(text)
  if (key.asymmetricKeyType === 'rsa') return privateKeyFromRaw(key.export({ type: 'pkcs1', format: 'der' }))
  if (key.asymmetricKeyType !== 'ed25519') return undefined
  const { d = '', x = '' } = key.export({ format: 'jwk' })
  return privateKeyFromRaw(new Uint8Array([...Buffer.from(d, 'base64url'), ...Buffer.from(x, 'base64url')]))
}

/**
 * Encodes a key for export.
 *
 * @throws {BadRequestError} if the format does not support this type of key
 */
export function writeKeyFile({ key: stored }: NameKey, format: KeyFormat): Uint8Array {
  if (format === 'libp2p-protobuf-cleartext') return stored.slice()
  const key = privateKeyFromProtobuf(stored)
  if (key.type !== 'RSA' && key.type !== 'Ed25519')
    throw new BadRequestError(`a key of the type ${key.type} can be exported only as libp2p-protobuf-cleartext`)
  const raw = Buffer.from(key.raw)
  const [d, x] = [raw.toString('base64url', 0, 32), raw.toString('base64url', 32, 64)]
  const object =
    key.type === 'RSA'
      ? createPrivateKey({ key: raw, type: 'pkcs1', format: 'der' })
      : createPrivateKey({ key: { kty: 'OKP', crv: 'Ed25519', d, x }, format: 'jwk' })
  return Buffer.from(object.export({ type: 'pkcs8', format: 'pem' }))
}
