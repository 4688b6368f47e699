/** The methods of `QuorateClient.denials`. */

import { parseContentAddress } from './api/content-url.ts'
import type { Denial, ErasureReport, Variants } from './api/denial-codec.ts'
import { groupDenials } from './api/denial-groups.ts'
import { parseCid } from './api/identifiers.ts'
import { routes } from './api/routes.ts'
import { readLinkId, sharedCid } from './api/share-id.ts'
import type { AbortOptions, Requester } from './requester.ts'
import { TransportError } from './transport.ts'

/**
 * Parses `content` as either a CID or a path or URL. The ID of a share stands for the shared content.
 *
 * @throws {SyntaxError} if it is invalid
 */
function targetOf(content: string): { readonly cid: string } | { readonly path: string } {
  return /[/.:]/.test(content) || readLinkId(content)
    ? { path: parseContentAddress(content) }
    : { cid: sharedCid(parseCid(content)) }
}

interface HashOptions extends AbortOptions {
  /** How long the peer may spend reading the content to compute its variants (the other CIDs of the same content). */
  readonly hashTimeoutMs?: number | undefined
}

/**
 * Denies and erases content. All methods require the role `admin`.
 *
 * The *variants* of a CID are the other CIDs that the same file or folder gets when it is added with different options.
 */
export class DenialCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  /**
   * Yields the denied and erased content, oldest first. By default, an entry lists its variants in `variants`.
   *
   * @param options - set `eachCid` to get a separate entry for each variant, as a backup stores them
   */
  async *list({ eachCid, ...options }: AbortOptions & { readonly eachCid?: boolean } = {}): AsyncGenerator<Denial> {
    const all = this.#send.stream(routes.denials, {}, {}, options)
    if (eachCid === true) return yield* all
    const entries: Denial[] = []
    for await (const entry of all) entries.push(entry)
    for (const [first, ...others] of groupDenials(entries)) {
      const variants = others.flatMap(({ cid, erased }) => (erased === first!.erased ? cid : []))
      yield { ...first!, ...(variants.length > 0 && { variants }) }
      yield* others.filter(({ erased }) => erased !== first!.erased)
    }
  }

  /**
   * Denies a file or folder, so that all peers refuse it under its CID and under its variants.
   *
   * @param content - a CID, or a path or URL that resolves to one, such as `/ipfs/<cid>/a`
   * @param options - `path` is a `treeLabelOf`, which is recorded in the denial if `content` is a CID
   */
  async add(
    content: string,
    reason: string,
    { hashTimeoutMs, path, ...options }: HashOptions & { readonly path?: string | undefined } = {}
  ): Promise<Denial> {
    const body = { ...(path !== undefined && { path }), ...targetOf(content), reason, hashTimeoutMs }
    return await this.#send.object(routes.denialAdd, {}, {}, options, body)
  }

  /**
   * Removes a denial, which allows the content and its variants again.
   *
   * @param content - a CID, or a path or URL that resolves to one
   * @throws {ApiError} `denial-not-found` if the content is not denied
   */
  async remove(content: string, options: AbortOptions = {}): Promise<Denial> {
    const target = targetOf(content)
    // The ID of a share is sent as it is, because the list may have an entry for the ID itself.
    if ('cid' in target) return await this.#send.object(routes.denialRemove, { cid: parseCid(content) }, {}, options)
    return await this.#send.object(routes.denialRemovePath, {}, target, options)
  }

  /**
   * Returns the CID that `add` and `erase` would use for a path. This works even if folders on the path are denied or
   * erased.
   */
  async resolve(path: string, options: AbortOptions = {}): Promise<string> {
    const target = targetOf(path)
    return 'cid' in target ? target.cid : (await this.#send.object(routes.denialResolve, {}, target, options)).cid
  }

  /** Computes the variants of a CID, which `erase` would erase together with it. */
  async variants(cid: string, { hashTimeoutMs, ...options }: HashOptions = {}): Promise<Variants> {
    const lines = this.#send.stream(routes.denialVariants, { cid: parseCid(cid) }, { hashTimeoutMs }, options)
    for await (const line of lines) if (line.working !== true) return line
    throw new TransportError('broken-off', `the answer with the variants of ${cid} has ended early`)
  }

  /**
   * Erases a block and its variants: denies them, removes every pin that contains one of them, and wipes them from the
   * peers. This cannot be undone. Calling it again for the same content reports the current state of the erasure.
   *
   * @param content - a CID, or a path or URL that resolves to one
   * @param options - `path` is recorded in the denial if `content` is a CID. `variants` are erased instead of the
   *   variants that the peer would compute. `allowUnsearched` erases even if a protected pin could not be searched for
   *   the block, for example because its holders are down
   * @throws {ApiError} `pin-protected` if a protected pin prevents the erasure. Nothing has been changed in that case
   */
  async *erase(
    content: string,
    {
      reason,
      path,
      allowUnsearched,
      variants,
      hashTimeoutMs,
      ...options
    }: HashOptions & {
      readonly variants?: readonly string[]
      readonly reason?: string
      readonly path?: string | undefined
      readonly allowUnsearched?: boolean
    } = {}
  ): AsyncGenerator<ErasureReport> {
    const body = {
      path,
      ...targetOf(content),
      reason,
      variants,
      hashTimeoutMs,
      ...(allowUnsearched === true && { allowUnsearched })
    }
    yield* this.#send.call(routes.erase, {}, {}, options, body) as AsyncGenerator<ErasureReport>
  }
}
