/** The methods of `QuorateClient.denials`. They need the role `admin`. */

import type { GroupMember } from './api/agent-codec.ts'
import type { Denial, ErasureReport } from './api/denial-codec.ts'
import { formatContentPath, parseCid, parseContentPath } from './api/identifiers.ts'
import { routes } from './api/routes.ts'
import type { AbortOptions, Requester } from './requester.ts'

/** @throws {SyntaxError} */
function targetOf(content: string): { readonly cid: string } | { readonly path: string } {
  if (!content.includes('/')) return { cid: parseCid(content) }
  return { path: formatContentPath(parseContentPath(content.startsWith('/') ? content : `/ipfs/${content}`)) }
}

export class DenialCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  /** Yields the denied and erased content, the oldest first. */
  list(options: AbortOptions = {}): AsyncGenerator<Denial> {
    return this.#send.stream(routes.denials, {}, {}, options)
  }

  /** Makes all peers refuse one block. @param content - a CID, or a path that leads to it, such as `/ipfs/<cid>/a` */
  async add(content: string, reason: string, options: AbortOptions = {}): Promise<Denial> {
    return await this.#send.object(routes.denialAdd, {}, {}, options, { ...targetOf(content), reason })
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

  /**
   * Denies one block, removes every pin that contains it, and wipes it from the peers. This cannot be undone. A repetition shows the present state.
   *
   * @param content - as in `add`
   * @param options - `path`: is noted with a CID. `allowUnsearched`: erase even if no copy of a protected pin could be searched, for example because its holders are down
   * @throws {ApiError} `pin-protected`, before anything has changed
   */
  async *erase(
    content: string,
    {
      reason,
      path,
      allowUnsearched,
      ...options
    }: AbortOptions & {
      readonly reason?: string
      readonly path?: string | undefined
      readonly allowUnsearched?: boolean
    } = {}
  ): AsyncGenerator<ErasureReport> {
    const body = { path, ...targetOf(content), reason, ...(allowUnsearched === true && { allowUnsearched }) }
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
