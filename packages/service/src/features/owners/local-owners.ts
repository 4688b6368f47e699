/** Lists, creates, changes and removes owners on a server. */

import { type AbortOptions, slicesOf } from '@quorate/base'
import { ApiError, type Owner, type OwnerChanges, type OwnerLimits } from '@quorate/client/api'
import type { OwnerRemovalOptions, OwnersApi } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import type { StoredOwner } from '../../state/owners/stored-owner.ts'
import type { StoredTrees } from '../../state/trees/stored-tree.ts'
import type { ServerParts } from '../feature.ts'
import type { OwnerLog } from './owner-log.ts'

const PAGE_OWNERS = 256

export interface LocalOwnersComponents extends Pick<ServerParts, 'state' | 'pins'> {
  readonly log: OwnerLog
  readonly sweeper: Pick<OwnersApi, 'discard'>
}

function shown(owner: StoredOwner, trees: StoredTrees): Owner {
  const { removedBytes = 0, softBytes = 0 } = trees.get(owner.name)?.past ?? {}
  const { name, quotaBytes, maxPins, maxCopies, createdMs, pins, bytes, recordBytes, leftoverBytes } = owner
  const temporaryBytes = quotaBytes === 0 ? 0 : owner.supersededBytes + owner.borrowedBytes
  const more = {
    ...(recordBytes > 0 && { recordBytes }),
    ...(leftoverBytes > 0 && { leftoverBytes }),
    ...(temporaryBytes > 0 && { temporaryBytes }),
    ...(removedBytes > 0 && { removedBytes }),
    ...(softBytes > 0 && { softBytes })
  }
  return { name, quotaBytes, maxPins, maxCopies, createdMs, pins, bytes, ...more }
}

export class LocalOwners implements OwnersApi {
  readonly #parts: LocalOwnersComponents

  constructor(components: LocalOwnersComponents) {
    this.#parts = components
  }

  async *list(call: AbortOptions = {}): AsyncGenerator<readonly Owner[]> {
    const { state, pins } = this.#parts
    await pins.refresh('default', call)
    const names = state.owners.names()
    for (const batch of slicesOf(names, PAGE_OWNERS))
      yield batch.flatMap((name) => state.owners.all.get(name) ?? []).map((owner) => shown(owner, state.trees()))
  }

  async get(name: string, { signal }: AbortOptions = {}): Promise<Owner> {
    const { state, pins } = this.#parts
    // Catch up before reporting an unknown owner, because it may just have been created through another peer.
    if (!state.owners.all.has(name)) await pins.refresh('default', signal && { signal })
    const owner = state.owners.all.get(name)
    if (owner === undefined) throw new ApiError('owner-not-found', `there is no owner ${JSON.stringify(name)}`)
    return shown(owner, state.trees())
  }

  async create(name: string, limits: OwnerLimits, call?: AbortOptions): Promise<Owner> {
    await this.#parts.log.create(name, limits, clusterClock.now(), call)
    return await this.get(name, call)
  }

  async set(name: string, changes: OwnerChanges, call?: AbortOptions): Promise<Owner> {
    await this.#parts.log.set(name, changes, call)
    return await this.get(name, call)
  }

  remove(name: string, call?: OwnerRemovalOptions): Promise<void> {
    return this.#parts.log.remove(name, call)
  }

  discard(blocks: readonly Uint8Array[], call?: AbortOptions): Promise<boolean> {
    return this.#parts.sweeper.discard(blocks, call)
  }
}
