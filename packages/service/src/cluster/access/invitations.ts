/**
 * Issues and answers invitations, which let a new machine join without anyone copying the cluster secret to it.
 * `quorate-ctl peers invite` gets an invitation from a peer, and `quorate-service join` redeems it on the new machine
 * (`accept-invitation.ts`).
 *
 * An invitation contains the ID and addresses of the inviting peer, and a random secret of its own. The new machine
 * connects to the cluster port and starts a Noise handshake instead of the usual greeting (`private-network.ts` in
 * `@quorate/wire`). Noise encrypts the connection and proves the ID of the inviting peer, so no other node can answer.
 * The new machine then sends the invitation's secret, and receives the cluster secret.
 *
 * Invitations are stored only in the memory of the inviting peer. That peer can therefore ensure that only one machine
 * uses each invitation, and no invitation survives a restart. The same machine may ask again until the invitation
 * expires, because the first response may have been lost.
 */

import { createHash, randomBytes, timingSafeEqual } from 'node:crypto'
import { noise } from '@chainsafe/libp2p-noise'
import type { MultiaddrConnection, PrivateKey } from '@libp2p/interface'
import { defaultLogger } from '@libp2p/logger'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { lpStream } from '@libp2p/utils'
import { type AbortOptions, errorMessage, type Logger } from '@quorate/base'
import { ApiError, BadRequestError, formatDuration, type Invitation } from '@quorate/client/api'
import { DEFAULT_DATACENTER, type ServiceConfig } from '@quorate/config'
import * as z from 'zod'
import { formatInvitation } from './invitation-text.ts'

const MAX_INVITATIONS = 100
const MAX_ADDRESSES = 4
const MAX_SERVERS = 64
const MAX_VALID_MS = 24 * 60 * 60 * 1_000
export const MAX_MESSAGE_BYTES = 16 * 1024

/**
 * The settings that a new machine copies from the inviting peer. With the defaults, the machine might publish its
 * content, or give its pins a different number of copies.
 */
const settingsSchema = z.object({
  isPrivate: z.boolean(),
  replicationFactorMin: z.int().min(-1),
  replicationFactorMax: z.int().min(-1)
})
export type SharedSettings = z.infer<typeof settingsSchema>

export const welcomeSchema = z.union([
  z.object({
    /** `cluster.secret`, in hexadecimal. */
    secret: z.string().regex(/^[0-9a-f]{64}$/),
    /**
     * The datacenter of the cluster, or empty if the cluster does not use datacenters. It is left empty because a
     * server that is given a datacenter name opens a port for other datacenters.
     */
    datacenter: z.string().max(256),
    /** Addresses of the inviting peer, for `--bootstrap`. */
    addresses: z.array(z.string().max(1024)).min(1).max(64),
    /**
     * Set if the cluster is invitation-only. It lists the members that the new machine trusts until it has the
     * replicated state.
     */
    members: z.array(z.string().max(128)).optional(),
    onlyStores: z.boolean().optional(),
    settings: settingsSchema
  }),
  z.object({ error: z.string().max(1024) })
])
type InvitationAnswer = z.infer<typeof welcomeSchema>

const requestSchema = z.object({ secret: z.string().max(128) })

/** The additional data that an invitation needs in an invitation-only cluster. */
export interface InvitationTerms {
  readonly onlyStores: boolean
  /** Records the rights of the invited machine in the replicated state. Returns the peer IDs of the servers. */
  readonly admit: (peer: string, options: AbortOptions) => Promise<readonly string[]>
}

interface StoredInvitation {
  readonly terms: InvitationTerms | undefined
  readonly hash: Buffer
  readonly expireAtMs: number
  /** The peer ID of the machine that has used the invitation, if any. */
  usedBy: string | undefined
  admitting?: Promise<readonly string[]> | undefined
}

export interface InvitationsInit {
  readonly privateKey: PrivateKey
  readonly config: Pick<ServiceConfig['cluster'], 'secret' | 'trustedPeers' | 'datacenter' | 'wan'>
  /** Returns the addresses of this peer, best first, each ending in its peer ID. */
  readonly addresses: () => readonly string[]
  readonly settings: SharedSettings
  /**
   * Returns whether the cluster is invitation-only.
   *
   * @default always false
   */
  readonly isInviteOnly?: () => boolean
  readonly logger: Logger
}

const hashOf = (secret: string): Buffer => createHash('sha256').update(secret).digest()

export class Invitations {
  readonly #init: InvitationsInit
  #open: StoredInvitation[] = []

  constructor(init: InvitationsInit) {
    this.#init = init
  }

  /**
   * Creates an invitation that is valid for `validMs`.
   *
   * @throws {BadRequestError} if a new machine could not join with it
   */
  create(validMs: number, terms?: InvitationTerms): Invitation {
    const { config, addresses } = this.#init
    if (validMs < 1_000 || validMs > MAX_VALID_MS)
      throw new BadRequestError(`an invitation must be valid for 1s to 24h, not ${formatDuration(validMs)}`)
    if (config.secret === undefined)
      throw new BadRequestError(
        'this cluster has no secret: start the new peer with --bootstrap, without an invitation'
      )
    if (!config.trustedPeers.includes('*') && !this.#needsAdmission(terms))
      throw new BadRequestError(
        'cluster.trusted_peers names the peers that may join, so an invitation cannot admit another one: add the ID of the new peer to it'
      )
    this.#forgetExpired()
    if (this.#open.length >= MAX_INVITATIONS)
      throw new ApiError('bad-request', `there are already ${MAX_INVITATIONS} invitations that have not expired`)
    const secret = randomBytes(32)
    const expireAtMs = Date.now() + validMs
    this.#open.push({ terms, hash: hashOf(secret.toString('base64url')), expireAtMs, usedBy: undefined })
    return { token: formatInvitation({ secret, addresses: addresses().slice(0, MAX_ADDRESSES) }), expireAtMs }
  }

  /** Returns whether this peer ID has used an invitation that has not expired yet. */
  wasUsedBy(peer: string): boolean {
    return this.#open.some(({ usedBy, expireAtMs }) => usedBy === peer && Date.now() < expireAtMs)
  }

  #needsAdmission(terms: InvitationTerms | undefined): boolean {
    return terms?.onlyStores === true || this.#init.isInviteOnly?.() === true
  }

  /**
   * Returns the handler for connections from invited machines, or undefined while there is no valid invitation.
   *
   * These connections share the limit for connections that have not yet proved that they know the secret
   * (`cluster/network/connection-limits.ts`).
   */
  answerer(): ((connection: MultiaddrConnection, options: AbortOptions) => Promise<void>) | undefined {
    this.#forgetExpired()
    if (this.#open.length === 0) return undefined
    return (connection, options) => this.#answer(connection, options)
  }

  async #answer(connection: MultiaddrConnection, options: AbortOptions): Promise<void> {
    const secured = await encrypter(this.#init.privateKey).secureInbound(connection, {
      ...options,
      skipStreamMuxerNegotiation: true
    })
    const messages = lpStream(secured.connection, { maxDataLength: MAX_MESSAGE_BYTES })
    const peer = secured.remotePeer.toString()
    const closed = new Promise<void>((resolve) => connection.addEventListener('close', () => resolve(), { once: true }))
    const request: unknown = JSON.parse(Buffer.from((await messages.read(options)).subarray()).toString())
    const welcome = await this.#welcome(
      requestSchema.parse(request).secret,
      peer,
      connection.remoteAddr.toString(),
      options
    )
    await messages.write(Buffer.from(JSON.stringify(welcome)), options)
    // The other side closes the connection once it has the answer.
    await Promise.race([closed, new Promise((resolve) => options.signal?.addEventListener('abort', resolve))])
  }

  async #welcome(secret: string, peer: string, address: string, options: AbortOptions): Promise<InvitationAnswer> {
    const { config, logger, addresses, settings } = this.#init
    const hash = hashOf(secret)
    const invitation = this.#open.find((one) => timingSafeEqual(one.hash, hash))
    if (invitation === undefined || config.secret === undefined) {
      logger.warn({ peer, address }, 'refused a machine: its invitation is unknown or has expired')
      return { error: 'the invitation is unknown or has expired. Get a new one: quorate-ctl peers invite' }
    }
    if (invitation.usedBy !== undefined && invitation.usedBy !== peer) {
      logger.warn(
        { peer, address, usedBy: invitation.usedBy },
        'refused a machine: another one has used its invitation. If that was no machine of yours, change the secret of the cluster'
      )
      return { error: `the invitation was already used, by peer ${invitation.usedBy}` }
    }
    invitation.usedBy = peer
    const { terms } = invitation
    if (terms !== undefined && this.#needsAdmission(terms)) {
      // The machine is admitted only once. Otherwise a machine that was removed in the meantime could admit itself
      // again.
      invitation.admitting ??= terms.admit(peer, options)
      try {
        await invitation.admitting
      } catch (error) {
        invitation.admitting = undefined
        return { error: errorMessage(error).slice(0, 1024) }
      }
    }
    const servers = await invitation.admitting
    const self = peerIdFromPrivateKey(this.#init.privateKey).toString()
    const isAlone = config.datacenter === DEFAULT_DATACENTER && config.wan.listenMultiaddress.length === 0
    logger.info({ peer, address }, 'gave the secret of the cluster to an invited machine')
    return {
      secret: Buffer.from(config.secret).toString('hex'),
      datacenter: isAlone ? '' : config.datacenter,
      addresses: addresses().slice(0, MAX_ADDRESSES),
      settings,
      ...(servers && { members: [self, ...servers.slice(0, MAX_SERVERS)], onlyStores: terms?.onlyStores })
    }
  }

  #forgetExpired(): void {
    const nowMs = Date.now()
    this.#open = this.#open.filter(({ expireAtMs }) => nowMs < expireAtMs)
  }
}

/** Creates a Noise encrypter that works without a libp2p host. */
export function encrypter(privateKey: PrivateKey) {
  const components = { privateKey, peerId: peerIdFromPrivateKey(privateKey), logger: defaultLogger() }
  // The upgrader is needed only to choose a stream muxer.
  return noise()({ ...components, upgrader: undefined as never })
}
