/** The methods of `QuorateClient.versions` and `QuorateClient.follows`. */

import type { AddedOutput } from './api/add-codec.ts'
import type { AddOptions } from './api/add-options.ts'
import { BadRequestError } from './api/errors.ts'
import { formatContentPath, parseCid, parseContentPath } from './api/identifiers.ts'
import type { Pin, PinOptions } from './api/pin-codec.ts'
import { defaultPinOptions } from './api/pin-options.ts'
import { pinQueryOf } from './api/pin-query.ts'
import { routes } from './api/routes.ts'
import { type Follow, type NameVersions, versionLimits } from './api/version-codec.ts'
import type { AddSource } from './multipart.ts'
import type { AbortOptions, Requester } from './requester.ts'
import { type AddCallOptions, upload } from './upload.ts'

export interface PublishVersionOptions extends AbortOptions {
  /**
   * How many versions of the name remain pinned, from 1 to 100, or `all`.
   *
   * @default the name's previous setting, or 5 for its first version
   */
  readonly keep?: number | 'all'
  /** The pin options to use if the content is not pinned yet. */
  readonly pin?: Partial<PinOptions>
}

/** Publishes content as numbered versions of an IPNS name, and rolls back to earlier versions. */
export class VersionCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  async list(name: string, options: AbortOptions = {}): Promise<NameVersions> {
    return await this.#send.object(routes.nameVersions, { name }, {}, options)
  }

  /**
   * Uploads content like `QuorateClient.add`, but pins the root as a pending (not yet published) version of the name.
   * The last item yielded is the root, whose CID can be passed to `publish`.
   */
  upload(
    name: string,
    sources: Iterable<AddSource> | AsyncIterable<AddSource>,
    add: Partial<AddOptions> = {},
    options: AddCallOptions = {}
  ): AsyncGenerator<AddedOutput> {
    return upload(this.#send, { route: routes.uploadVersion, params: { name } }, sources, add, options)
  }

  /**
   * Publishes a new version: pins the content, waits for its copies, points the name to it, and drops the oldest
   * versions. The result lists those in `dropped`.
   */
  async publish(name: string, cid: string, options: PublishVersionOptions = {}): Promise<NameVersions> {
    const keep = options.keep === 'all' ? versionLimits.all : (options.keep ?? 0)
    const query = { keep, pin: { ...defaultPinOptions, ...options.pin } }
    return await this.#send.object(routes.publishVersion, { name, cid: parseCid(cid) }, query, options)
  }

  /**
   * Points the name back to an earlier version. A dropped version is restored first.
   *
   * @param options - `to` is the number of that version. It defaults to the version before the current one
   */
  async rollBack(name: string, options: AbortOptions & { readonly to?: number } = {}): Promise<NameVersions> {
    return await this.#send.object(routes.rollBack, { name }, { to: options.to ?? 0 }, options)
  }
}

/** Manages pins that are updated automatically to whatever an IPNS path points to. */
export class FollowCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  list(options: AbortOptions = {}): AsyncGenerator<Follow> {
    return this.#send.stream(routes.follows, {}, {}, options)
  }

  /**
   * Starts following an `/ipns/…` path: pins the content that it points to, and updates the pin whenever that changes.
   * With `merge`, a follow that exists keeps the options that `pin` does not have as keys.
   */
  async add(
    path: string,
    pin: Partial<PinOptions> = {},
    { merge = false, ...options }: AbortOptions & { readonly merge?: boolean } = {}
  ): Promise<Pin> {
    return await this.#send.object(routes.follow, namedIn(path), pinQueryOf(pin, merge), options)
  }

  /** Stops following a path. The current content stays pinned. */
  async end(path: string, options: AbortOptions = {}): Promise<void> {
    await this.#send.nothing(routes.unfollow, namedIn(path), {}, options)
  }
}

function namedIn(path: string): { path: string } {
  if (path.startsWith('/ipns/')) return { path: formatContentPath(parseContentPath(path)) }
  throw new BadRequestError(`only a path that begins with /ipns/ can be followed, not ${JSON.stringify(path)}`)
}
