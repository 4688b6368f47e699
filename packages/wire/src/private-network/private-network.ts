/**
 * A libp2p connection protector that lets only peers that know the cluster's secret connect. Each connection begins
 * with a *greeting*, and is then encrypted with the secret (see `sealed-connection.ts`).
 *
 * The greeting makes it possible to tell a wrong secret from a network problem. Without it, two peers with different
 * secrets could not decrypt each other's data, and would report a timeout or an oversized message. The greeting is 60
 * unencrypted bytes, which each side sends first:
 *
 * | bytes | content |
 * | --- | --- |
 * | 4 | `QRT2` |
 * | 24 | a fresh nonce |
 * | 16 | the tag of the secret: HMAC-SHA-256(secret, role and nonce), truncated; zeros if there is no secret |
 * | 16 | the tag of the previous secret; random bytes if there is none |
 *
 * Two peers can connect if they have at least one secret in common. A cluster can therefore change its secret without
 * downtime, because peers that know both secrets can connect to peers that know only one.
 *
 * A tag proves that the sender knows the secret, and reveals nothing about a secret of 32 random bytes. The role is
 * "dials" or "listens". Including the role in the tag prevents an attacker from dialling a peer and sending that peer's
 * own greeting back. A tag does not authenticate the peer's identity. The Noise handshake inside the connection does
 * that.
 */

import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import type { AbortOptions, ConnectionProtector, MessageStream, MultiaddrConnection } from '@libp2p/interface'
import { byteStream } from '@libp2p/utils'
import { SealedConnection } from './sealed-connection.ts'

const MAGIC = Buffer.from('QRT2')
/** The bytes that a machine sends instead of a greeting if it has an invitation but does not know the secret yet. */
export const INVITED = Buffer.from('QRTJ')
const NONCE_BYTES = 24
const TAG_BYTES = 16
const GREETING_BYTES = MAGIC.length + NONCE_BYTES + 2 * TAG_BYTES
const GREETING_TIMEOUT_MS = 5_000

export type SecretProblem = 'different-secret' | 'we-have-none' | 'they-have-none' | 'not-quorate'

const explanations: Record<SecretProblem, (key: string) => string> = {
  'different-secret': (key) => `its ${key} differs from ours`,
  'we-have-none': (key) => `it uses a ${key} and ours is empty`,
  'they-have-none': (key) => `its ${key} is empty and ours is not`,
  'not-quorate': () => 'the program at this address is not a Quorate peer'
}

/** Thrown when the other side of a connection does not have the same secret, or is not a Quorate peer. */
export class SecretMismatchError extends Error {
  static override readonly name = 'SecretMismatchError'
  override readonly name = 'SecretMismatchError'
  readonly code: SecretProblem
  readonly address: string

  /** @param key the configuration key that contains the secret, for the error message */
  constructor(code: SecretProblem, address: string, key = 'cluster.secret') {
    super(`Cannot connect with the peer at ${address}: ${explanations[code](key)}`)
    this.code = code
    this.address = address
  }
}

/** The length in bytes of the greeting that a peer sends first on each connection. */
export const greetingBytes = GREETING_BYTES

export interface SecretProtectorInit {
  /** The shared secret, 32 bytes long. Undefined for a cluster without a private network. */
  readonly secret: Uint8Array | undefined
  /**
   * The previous secret, 32 bytes long. Set it during a change of the secret, while some peers do not know the new
   * secret yet.
   */
  readonly previousSecret?: Uint8Array | undefined
  /**
   * The configuration key that contains the secret, for error messages.
   *
   * @default 'cluster.secret'
   */
  readonly secretKey?: string | undefined
  /** Called for every inbound or outbound connection that fails because the secrets do not match. */
  readonly onMismatch: (error: SecretMismatchError) => void
  /**
   * Called for each connection from a machine that presents an invitation. It returns the handler for that connection,
   * or undefined if there are no open invitations. The handler gets the raw connection, which is closed afterwards.
   */
  readonly answerInvited?:
    | (() => ((connection: MultiaddrConnection, options: AbortOptions) => Promise<void>) | undefined)
    | undefined
  /** The time limit for the greeting of the other side, and for agreeing on keys, in milliseconds. @default 5000 */
  readonly greetingTimeoutMs?: number
}

type Role = 'dials' | 'listens'

const tagOf = (secret: Uint8Array, role: Role, nonce: Uint8Array): Buffer =>
  createHmac('sha256', secret).update(`quorate greeting ${role}`).update(nonce).digest().subarray(0, TAG_BYTES)

const NO_SECRET = Buffer.alloc(TAG_BYTES)

function greetingOf(secrets: readonly Uint8Array[], role: Role, nonce: Uint8Array): Buffer {
  const [tag = NO_SECRET, previousTag = randomBytes(TAG_BYTES)] = secrets.map((secret) => tagOf(secret, role, nonce))
  return Buffer.concat([MAGIC, nonce, tag, previousTag])
}

/**
 * Compares the other side's greeting with the local secrets. Returns the secret with which to encrypt the connection,
 * which is undefined if neither side has a secret. If the peers cannot connect, returns the reason instead.
 */
function judge(
  greeting: Buffer,
  secrets: readonly Uint8Array[],
  theirRole: Role
): { readonly secret: Uint8Array | undefined } | SecretProblem {
  if (!greeting.subarray(0, MAGIC.length).equals(MAGIC)) return 'not-quorate'
  const nonce = nonceOf(greeting)
  const tag = greeting.subarray(MAGIC.length + NONCE_BYTES, -TAG_BYTES)
  const previousTag = greeting.subarray(-TAG_BYTES)
  const theyHaveNone = tag.equals(NO_SECRET)
  if (secrets.length === 0) return theyHaveNone ? { secret: undefined } : 'we-have-none'
  if (theyHaveNone) return 'they-have-none'
  const common = secrets.filter((secret) => {
    const expected = tagOf(secret, theirRole, nonce)
    return timingSafeEqual(tag, expected) || timingSafeEqual(previousTag, expected)
  })
  // If the two sides share both secrets, they must choose the same one. Sorting by value makes the choice independent
  // of which secret each side considers new.
  const [secret] = common.sort(Buffer.compare)
  return secret === undefined ? 'different-secret' : { secret }
}

const nonceOf = (greeting: Buffer): Buffer => greeting.subarray(MAGIC.length, MAGIC.length + NONCE_BYTES)

/** Creates the connection protector of the cluster network, for libp2p. */
export function secretProtector(init: SecretProtectorInit): () => ConnectionProtector {
  const { secret, previousSecret, onMismatch, greetingTimeoutMs = GREETING_TIMEOUT_MS } = init
  const secrets = secret === undefined ? [] : previousSecret === undefined ? [secret] : [secret, previousSecret]
  const protect = async (connection: MessageStream, options?: AbortOptions): Promise<MessageStream> => {
    const inner = connection as MultiaddrConnection
    const [ourRole, theirRole]: [Role, Role] =
      inner.direction === 'outbound' ? ['dials', 'listens'] : ['listens', 'dials']
    const timeout = AbortSignal.timeout(greetingTimeoutMs)
    const signal = options?.signal === undefined ? timeout : AbortSignal.any([timeout, options.signal])
    const ourNonce = randomBytes(NONCE_BYTES)
    const bytes = byteStream(connection)
    const read = async (length: number) => Buffer.from((await bytes.read({ bytes: length, signal })).subarray())
    const readGreeting = async (): Promise<Buffer> => {
      const magic = await read(MAGIC.length)
      // Check the magic bytes before reading on, because a program that speaks another protocol may never send as many
      // bytes as a greeting has.
      return magic.equals(MAGIC) ? Buffer.concat([magic, await read(GREETING_BYTES - MAGIC.length)]) : magic
    }
    const [theirs] = await Promise.all([
      readGreeting(),
      bytes.write(greetingOf(secrets, ourRole, ourNonce), { signal })
    ])
    bytes.unwrap()
    const answerInvited = theirRole === 'dials' && theirs.equals(INVITED) ? init.answerInvited?.() : undefined
    if (answerInvited !== undefined) {
      await answerInvited(inner, { signal })
      throw new Error('the invited machine has its answer')
    }
    const verdict = judge(theirs, secrets, theirRole)
    if (typeof verdict === 'string') {
      const error = new SecretMismatchError(verdict, inner.remoteAddr.toString(), init.secretKey)
      onMismatch(error)
      throw error
    }
    return verdict.secret === undefined
      ? connection
      : new SealedConnection(inner, { secret: verdict.secret, ourNonce, theirNonce: nonceOf(theirs) })
  }
  return () => ({ protect })
}
