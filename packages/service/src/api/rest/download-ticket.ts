/**
 * Writes and reads the ticket of a download URL, which says who may read which path until when (decision 0103).
 * Nothing is stored. The key is derived from the cluster secret and from what every peer knows about the caller: the
 * hash of the access token, or the user's password. So a URL works on every peer, and stops working when the token is
 * revoked or the password changes.
 *
 * A ticket is encrypted. It looks like a JSON Web Token, so that `hideTokenSecrets` keeps its last part out of logs.
 */

import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto'
import { orUndefined } from '@quorate/base'
import { BadRequestError, type ContentFormat, UnauthorizedError } from '@quorate/client/api'
import type { RestApiSection } from '@quorate/config'
import { allowsAnybody } from '@quorate/http'
import type { AccessTokens } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'

/** nginx accepts request lines of up to 8 KiB by default. */
const MAX_TICKET_CHARACTERS = 7000
/** The first part of a ticket, which is `{"v":2}`. The issuer and the ticket itself follow. */
const VERSION = 'eyJ2IjoyfQ'
const SEALED = new RegExp(String.raw`^${VERSION}\.([\w-]+)\.([\w-]+)$`)
/** Encrypted text is padded to a multiple of this size, so that its length does not tell the length of a name. */
const PADDING_BYTES = { issuer: 16, ticket: 128 } as const
const [SALT_BYTES, KEY_BYTES, NONCE_BYTES, TAG_BYTES] = [16, 32, 12, 16]

/** Who created a ticket. It has neither `token` nor `user` if the caller had no credentials. */
interface Issuer {
  /** The ID of the access token. */
  readonly token?: string | undefined
  readonly user?: string | undefined
}

export interface Ticket extends Issuer {
  readonly owner?: string | undefined
  readonly path: string
  readonly format: ContentFormat
  readonly filename: string
  readonly entries?: readonly string[] | undefined
  /** The media type with which a file is shown. Without it, the content is saved. */
  readonly shownAs?: string | undefined
}

export interface TicketComponents {
  readonly tokens?: AccessTokens | undefined
  /** The cluster secret, if the cluster has one. */
  readonly secret?: Uint8Array | undefined
}

export const invalidUrl = (): Error => new UnauthorizedError('unauthorized: this download URL is wrong, or has ended')

type Part = keyof typeof PADDING_BYTES
type Credential = Uint8Array | string

export class Tickets {
  readonly #parts: TicketComponents
  readonly #ownSecret = randomBytes(KEY_BYTES)
  readonly #config: RestApiSection

  constructor(components: TicketComponents, config: RestApiSection) {
    this.#parts = components
    this.#config = config
  }

  /**
   * A reader needs the token's ID to find the key, so the ID is encrypted separately, with the cluster secret alone. A
   * user's name is left out there, because the reader can try the few users of the configuration.
   *
   * @throws {BadRequestError} if the ticket is too long for a URL
   */
  seal(ticket: Ticket, expireAtMs: number): string {
    const credential = this.#credentialOf(ticket)
    if (credential === undefined) throw invalidUrl()
    const issuer = this.#encrypt('issuer', '', ticket.token ?? '')
    const sealed = this.#encrypt('ticket', credential, JSON.stringify({ ...ticket, expireAtMs }))
    const text = `${VERSION}.${issuer}.${sealed}`
    if (text.length <= MAX_TICKET_CHARACTERS) return text
    throw new BadRequestError('the path and the names are too long for a URL. Use the CID, or shorter or fewer names')
  }

  /** @throws {UnauthorizedError} if the ticket is not genuine or has ended */
  async read(text: string): Promise<Ticket> {
    const ticket = await this.#open(text)
    if (ticket === undefined || clusterClock.now() >= ticket.expireAtMs) throw invalidUrl()
    return ticket
  }

  async #open(text: string): Promise<(Ticket & { expireAtMs: number }) | undefined> {
    const [, issuer = '', sealed = ''] = SEALED.exec(text) ?? []
    const token = this.#decrypt('issuer', '', issuer)
    if (token === undefined) return undefined
    if (token !== '') await this.#learnOf(token)
    const users = Object.keys(this.#config.basicAuthCredentials ?? {})
    for (const candidate of token === '' ? [{}, ...users.map((user) => ({ user }))] : [{ token }]) {
      const credential = this.#credentialOf(candidate)
      const json = credential === undefined ? undefined : this.#decrypt('ticket', credential, sealed)
      const ticket = json === undefined ? undefined : orUndefined(() => JSON.parse(json))
      // Two users may have the same password, and a URL must end when its own user is removed.
      if (ticket && ticket.user === (candidate as Issuer).user) return ticket
    }
    return undefined
  }

  /** The token may just have been created through another peer. */
  async #learnOf(token: string): Promise<void> {
    const { tokens } = this.#parts
    if (tokens?.get(token) === undefined) await tokens?.catchUp()
  }

  /** Returns what this peer knows of the issuer's credentials, or undefined if they are not valid any more. */
  #credentialOf({ token, user }: Issuer): Credential | undefined {
    if (token !== undefined) {
      const record = this.#parts.tokens?.get(token)
      const hasExpired = clusterClock.now() >= (record?.expireAtMs ?? Number.POSITIVE_INFINITY)
      return hasExpired || record?.upload !== undefined ? undefined : record?.hash
    }
    // In a cluster without a secret, anybody could otherwise derive the key of a local admin's ticket.
    const anonymous = this.#parts.secret === undefined ? this.#ownSecret : ''
    if (user === undefined) return allowsAnybody(this.#config) ? anonymous : undefined
    const passwords = this.#config.basicAuthCredentials ?? {}
    return (Object.hasOwn(passwords, user) && passwords[user]) || undefined
  }

  /** Each text has a random salt, and so a key and a nonce of its own. */
  #keyAndNonce(part: Part, credential: Credential, salt: Uint8Array): [Buffer, Buffer] {
    const material = Buffer.concat([this.#parts.secret ?? Buffer.alloc(0), Buffer.from(credential)])
    const info = `quorate download URL 2 ${part}`
    const bytes = Buffer.from(hkdfSync('sha256', material, salt, info, KEY_BYTES + NONCE_BYTES))
    return [bytes.subarray(0, KEY_BYTES), bytes.subarray(KEY_BYTES)]
  }

  #encrypt(part: Part, credential: Credential, text: string): string {
    const salt = randomBytes(SALT_BYTES)
    const padding = ' '.repeat(PADDING_BYTES[part] - (Buffer.byteLength(text) % PADDING_BYTES[part]))
    const cipher = createCipheriv('aes-256-gcm', ...this.#keyAndNonce(part, credential, salt))
    const encrypted = [cipher.update(text + padding), cipher.final()]
    return Buffer.concat([salt, ...encrypted, cipher.getAuthTag()]).toString('base64url')
  }

  /** Returns undefined if the text was changed, or was encrypted with another key. */
  #decrypt(part: Part, credential: Credential, text: string): string | undefined {
    const bytes = Buffer.from(text, 'base64url')
    // The decoder ignores spare bits in the last character.
    if (bytes.length <= SALT_BYTES + TAG_BYTES || bytes.toString('base64url') !== text) return undefined
    const decipher = createDecipheriv(
      'aes-256-gcm',
      ...this.#keyAndNonce(part, credential, bytes.subarray(0, SALT_BYTES))
    )
    decipher.setAuthTag(bytes.subarray(-TAG_BYTES))
    const plain = decipher.update(bytes.subarray(SALT_BYTES, -TAG_BYTES))
    return orUndefined(() => Buffer.concat([plain, decipher.final()]).toString().trimEnd())
  }
}
