/** The methods of `QuorateClient.versions` and `QuorateClient.follows`. */

import type { AddedOutput } from './api/add-codec.ts'
import type { AddOptions } from './api/add-options.ts'
import { BadRequestError } from './api/errors.ts'
import { formatContentPath, parseCid, parseContentPath } from './api/identifiers.ts'
import type { Pin, PinOptions } from './api/pin-codec.ts'
import { defaultPinOptions } from './api/pin-options.ts'
import { routes } from './api/routes.ts'
import type { Follow, NameVersions } from './api/version-codec.ts'
import type { AddSource } from './multipart.ts'
import type { AbortOptions, Requester } from './requester.ts'
import { type AddCallOptions, upload } from './upload.ts'

export interface PublishVersionOptions extends AbortOptions {
  /** How many versions stay pinned, from 1 to 100. @default as many as before, at first 5 */
  readonly keep?: number
  /** Used if the content is not pinned yet. */
  readonly pin?: Partial<PinOptions>
}

export class VersionCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  async list(name: string, options: AbortOptions = {}): Promise<NameVersions> {
    return await this.#send.object(routes.nameVersions, { name }, {}, options)
  }

  /** Like `add`, but the root is pinned as a pending version of the name. The last item is the root, for `publish`. */
  upload(
    name: string,
    sources: Iterable<AddSource> | AsyncIterable<AddSource>,
    add: Partial<AddOptions> = {},
    options: AddCallOptions = {}
  ): AsyncGenerator<AddedOutput> {
    return upload(this.#send, { route: routes.uploadVersion, params: { name } }, sources, add, options)
  }

  /** Pins the content, waits for its copies, switches the name to it, and unpins the oldest versions. */
  async publish(name: string, cid: string, options: PublishVersionOptions = {}): Promise<NameVersions> {
    const query = { keep: options.keep ?? 0, pin: { ...defaultPinOptions, ...options.pin } }
    return await this.#send.object(routes.publishVersion, { name, cid: parseCid(cid) }, query, options)
  }

  /** Switches the name to a version that is still pinned. @param options - `to`: its number, by default the one before the current one */
  async rollBack(name: string, options: AbortOptions & { readonly to?: number } = {}): Promise<NameVersions> {
    return await this.#send.object(routes.rollBack, { name }, { to: options.to ?? 0 }, options)
  }
}

export class FollowCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  list(options: AbortOptions = {}): AsyncGenerator<Follow> {
    return this.#send.stream(routes.follows, {}, {}, options)
  }

  /** Pins what `/ipns/…` points to, and keeps the pin up to date. */
  async add(path: string, pin: Partial<PinOptions> = {}, options: AbortOptions = {}): Promise<Pin> {
    return await this.#send.object(routes.follow, namedIn(path), { ...defaultPinOptions, ...pin }, options)
  }

  /** The current pin stays. */
  async end(path: string, options: AbortOptions = {}): Promise<void> {
    await this.#send.nothing(routes.unfollow, namedIn(path), {}, options)
  }
}

function namedIn(path: string): { path: string } {
  if (path.startsWith('/ipns/')) return { path: formatContentPath(parseContentPath(path)) }
  throw new BadRequestError(`only a path that begins with /ipns/ can be followed, not ${JSON.stringify(path)}`)
}
