/** The methods of `QuorateClient.denials`. They need the role `admin`. */

import type { GroupMember } from './api/agent-codec.ts'
import { parseContentAddress } from './api/content-url.ts'
import type { Denial, ErasureReport, Variants } from './api/denial-codec.ts'
import { groupDenials } from './api/denial-groups.ts'
import { parseCid } from './api/identifiers.ts'
import { routes } from './api/routes.ts'
import type { AbortOptions, Requester } from './requester.ts'
import { TransportError } from './transport.ts'

/** @throws {SyntaxError} */
function targetOf(content: string): { readonly cid: string } | { readonly path: string } {
  return /[/.:]/.test(content) ? { path: parseContentAddress(content) } : { cid: parseCid(content) }
}

interface HashOptions extends AbortOptions {
  /** How long the peer may read the content to compute its variants. */
  readonly hashTimeoutMs?: number | undefined
}

export class DenialCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  /** Yields the denied and erased content, the oldest first. @param options - `eachCid`: a variant is an entry of its own, as in a backup */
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
   * Makes all peers refuse a file or folder, under its CID and its variants.
   *
   * @param content - a CID, or a path or URL that leads to it, such as `/ipfs/<cid>/a`
   */
  async add(content: string, reason: string, { hashTimeoutMs, ...options }: HashOptions = {}): Promise<Denial> {
    return await this.#send.object(routes.denialAdd, {}, {}, options, { ...targetOf(content), reason, hashTimeoutMs })
  }

  /** @param content - as in `add` @throws {ApiError} `denial-not-found` */
  async remove(content: string, options: AbortOptions = {}): Promise<Denial> {
    const target = targetOf(content)
    if ('cid' in target) return await this.#send.object(routes.denialRemove, target, {}, options)
    return await this.#send.object(routes.denialRemovePath, {}, target, options)
  }

  /** The CID that `add` and `erase` take for a path, also if its folders are denied or erased. */
  async resolve(path: string, options: AbortOptions = {}): Promise<string> {
    const target = targetOf(path)
    return 'cid' in target ? target.cid : (await this.#send.object(routes.denialResolve, {}, target, options)).cid
  }

  /** The other CIDs that `erase` would cover. */
  async variants(cid: string, { hashTimeoutMs, ...options }: HashOptions = {}): Promise<Variants> {
    const lines = this.#send.stream(routes.denialVariants, { cid: parseCid(cid) }, { hashTimeoutMs }, options)
    for await (const line of lines) if (line.working !== true) return line
    throw new TransportError('broken-off', `the answer with the variants of ${cid} has ended early`)
  }

  /**
   * Denies one block and its variants, removes every pin that contains one, and wipes them from the peers. This cannot be undone. A repetition shows the present state.
   *
   * @param content - as in `add`
   * @param options - `path`: is noted with a CID. `variants`: are erased in place of those that the peer would compute. `allowUnsearched`: erase even if no copy of a protected pin could be searched, for example because its holders are down
   * @throws {ApiError} `pin-protected`, before anything has changed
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

  /** The members that run a release before 0.11.0, and so still serve denied content. */
  async tooOld(options: AbortOptions = {}): Promise<GroupMember[]> {
    const found: GroupMember[] = []
    for await (const member of this.#send.stream(routes.members, {}, { wan: false }, options))
      if (member.status !== 'left' && /^0\.(?:\d|10)\./.test(member.build)) found.push(member)
    return found
  }
}
