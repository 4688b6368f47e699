/**
 * Creates and verifies the certificates of libp2p's TLS handshake. A host generates a separate TLS key and a
 * self-signed certificate for it. An extension in the certificate contains the host's public identity key, and that
 * identity's signature over the TLS key. Used by `identity.ts`.
 *
 * @see https://github.com/libp2p/specs/blob/master/tls/tls.md#peer-authentication
 */

import { generateKeyPairSync, type KeyObject, randomBytes, sign, type X509Certificate } from 'node:crypto'
import { publicKeyFromProtobuf, publicKeyToProtobuf } from '@libp2p/crypto/keys'
import type { PeerId, PrivateKey } from '@libp2p/interface'
import { peerIdFromPublicKey } from '@libp2p/peer-id'
import { WireProtocolError } from '../errors.ts'
import * as der from './der.ts'

/** The object identifier of libp2p's certificate extension, 1.3.6.1.4.1.53594.1.1. */
const IDENTITY_EXTENSION = Buffer.from('2b0601040183a25a0101', 'hex')
/** The object identifier 1.2.840.10045.4.3.2. */
const ECDSA_WITH_SHA256 = Buffer.from('2a8648ce3d040302', 'hex')
/** The object identifier 2.5.4.3. */
const COMMON_NAME = Buffer.from('550403', 'hex')
/** The tags of the optional fields of a certificate (RFC 5280, section 4.1). */
const VERSION = 0xa0
const EXTENSIONS = 0xa3

/** A private key and its certificate, both in the PEM format that `node:tls` expects. */
export interface Credentials {
  readonly key: string
  readonly cert: string
}

const sequence = (...values: readonly Uint8Array[]): Buffer => der.encode(der.SEQUENCE, ...values)
const spki = (key: KeyObject): Buffer => key.export({ type: 'spki', format: 'der' })
const signedText = (key: KeyObject): Buffer => Buffer.concat([Buffer.from('libp2p-tls-handshake:'), spki(key)])

export async function createCredentials(identity: PrivateKey): Promise<Credentials> {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const proof = sequence(
    der.encode(der.OCTET_STRING, publicKeyToProtobuf(identity.publicKey)),
    der.encode(der.OCTET_STRING, await identity.sign(signedText(publicKey)))
  )
  const extension = sequence(der.encode(der.OBJECT_ID, IDENTITY_EXTENSION), der.encode(der.OCTET_STRING, proof))
  const algorithm = sequence(der.encode(der.OBJECT_ID, ECDSA_WITH_SHA256))
  const commonName = sequence(
    der.encode(der.OBJECT_ID, COMMON_NAME),
    der.encode(der.UTF8_STRING, Buffer.from('libp2p'))
  )
  const name = sequence(der.encode(der.SET, commonName))
  // The key exists only as long as the process, so it need not expire. The very long validity lets hosts connect even
  // if their clocks are wrong.
  const validity = sequence(
    der.encode(der.UTC_TIME, Buffer.from('700101000000Z')),
    der.encode(der.GENERALIZED_TIME, Buffer.from('40960101000000Z'))
  )
  const body = sequence(
    der.encode(VERSION, der.encode(der.INTEGER, Buffer.of(2))),
    // The first byte keeps the serial number positive.
    der.encode(der.INTEGER, Buffer.of(1), randomBytes(8)),
    algorithm,
    name,
    validity,
    name,
    spki(publicKey),
    der.encode(EXTENSIONS, sequence(extension))
  )
  const certificate = sequence(
    body,
    algorithm,
    der.encode(der.BIT_STRING, Buffer.of(0), sign('sha256', body, privateKey))
  )
  return {
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
    cert: `-----BEGIN CERTIFICATE-----\n${certificate.toString('base64').replace(/.{1,64}/g, '$&\n')}-----END CERTIFICATE-----\n`
  }
}

/**
 * Returns the ID of the peer whose identity key signed the certificate's TLS key. The TLS handshake separately proves
 * that the other side has that TLS key.
 *
 * @throws if the certificate is not valid, or does not prove an identity
 */
export async function peerOfCertificate(certificate: X509Certificate): Promise<PeerId> {
  const { publicKey, validFromDate, validToDate } = certificate
  const now = new Date()
  if (!(validFromDate <= now && now <= validToDate))
    throw refused(`it is valid only from ${certificate.validFrom} to ${certificate.validTo}`)
  if (!certificate.verify(publicKey)) throw refused('it is not signed with its own key')
  const [key, signature] = inside(inside(identityExtension(certificate.raw).at(-1))[0])
  if (key === undefined || signature === undefined) throw refused('it has no libp2p identity')
  const identity = publicKeyFromProtobuf(key.content)
  if (!(await identity.verify(signedText(publicKey), signature.content)))
    throw refused('its libp2p identity has not signed its key')
  return peerIdFromPublicKey(identity)
}

const inside = (value: der.DerValue | undefined): der.DerValue[] => (value ? der.decode(value.content) : [])

/**
 * Returns the fields of libp2p's identity extension. The last field is the extension's value. The list is empty if the
 * certificate has no such extension.
 */
function identityExtension(certificate: Buffer): der.DerValue[] {
  const [body] = inside(der.decode(certificate)[0])
  const [list] = inside(inside(body).find(({ tag }) => tag === EXTENSIONS))
  const extensions = inside(list).map(inside)
  return extensions.find(([id]) => id?.content.equals(IDENTITY_EXTENSION)) ?? []
}

const refused = (reason: string): Error => new WireProtocolError(`Cannot accept the certificate of the peer: ${reason}`)
