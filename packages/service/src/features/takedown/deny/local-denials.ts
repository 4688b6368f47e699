/** Reads and changes the list of denied content on a server. Clients reach it through `remote-denials.ts`. */

import { type AbortOptions, slicesOf } from '@quorate/base'
import { ApiError, type CidString, checkDenial, type Denial } from '@quorate/client/api'
import type { DenialRequest, Denials, DeniedBlock } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import type { WriteOptions } from '../../../cluster/consensus/raft-consensus.ts'
import { hashOfCid, newDenial, type StoredDenials, shownDenial } from '../../../state/takedown/stored-denial.ts'
import type { ServerParts } from '../../feature.ts'
import { commitDenial } from './denial-log.ts'

const PAGE_DENIALS = 256

export interface LocalDenialsComponents extends Pick<ServerParts, 'consensus' | 'state' | 'pins'> {
  /** Resolves once this server is ready to answer requests from its state. */
  readonly answers: Promise<void>
}

export class LocalDenials implements Denials {
  readonly #parts: LocalDenialsComponents
  readonly #listeners = new Set<() => void>()
  #blocks: { readonly of: StoredDenials; readonly list: readonly DeniedBlock[] } | undefined
  #isKnown = false

  constructor(components: LocalDenialsComponents) {
    this.#parts = components
    const tell = (): void => {
      for (const listener of this.#listeners) listener()
    }
    components.state.denials.watch(tell)
    void components.answers.then(() => {
      this.#isKnown = true
      tell()
    })
  }

  isKnown(): boolean {
    return this.#isKnown
  }

  blocks(): readonly DeniedBlock[] {
    const { all } = this.#parts.state.denials
    if (this.#blocks?.of !== all)
      this.#blocks = { of: all, list: Array.from(all.values(), ({ cid, erasedIndex }) => ({ cid, erasedIndex })) }
    return this.#blocks.list
  }

  watch(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  async *list(call: AbortOptions = {}): AsyncGenerator<readonly Denial[]> {
    await this.#parts.pins.refresh('default', call)
    const all = Array.from(this.#parts.state.denials.all.values(), shownDenial)
    all.sort((a, b) => a.deniedAtMs - b.deniedAtMs || (a.cid < b.cid ? -1 : 1))
    yield* slicesOf(all, PAGE_DENIALS)
  }

  async add(request: DenialRequest, call: WriteOptions = {}): Promise<Denial> {
    checkDenial(request)
    const denial = newDenial(request, clusterClock.now())
    await commitDenial(this.#parts, { kind: 'deny-add', denial }, call)
    return this.#get(denial.cid) ?? { ...denial, erased: false }
  }

  async remove(cid: CidString, call: WriteOptions = {}): Promise<Denial> {
    await this.#parts.pins.refresh('default', call.signal && { signal: call.signal })
    const before = this.#get(cid)
    // A client's request is committed even if the denial is gone. It may be a retry of a removal that another server
    // has committed, and the client's session then returns the original result.
    if (before === undefined && call.stamp === undefined)
      throw new ApiError('denial-not-found', `${cid} is not in the list of denied content`)
    await commitDenial(this.#parts, { kind: 'deny-remove', cid }, call)
    return before ?? { cid, path: '', reason: '', by: '', deniedAtMs: clusterClock.now(), erased: false }
  }

  #get(cid: CidString): Denial | undefined {
    const stored = this.#parts.state.denials.all.get(hashOfCid(cid))
    return stored && shownDenial(stored)
  }
}
