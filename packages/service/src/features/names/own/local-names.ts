/**
 * The cluster's own names on a server (decision 0053). A change reads the name, signs a record, and commits it on the condition that the name is still
 * as it was read. A record that loses is dropped, so no two values with one sequence number get out. `republisher.ts` announces what is committed.
 */

import { privateKeyFromProtobuf, publicKeyToProtobuf } from '@libp2p/crypto/keys'
import { type AbortOptions, pauseOrThrow } from '@quorate/base'
import { ApiError, type ErrorCode, type PeerIdString } from '@quorate/client/api'
import {
  type Announcement,
  type CreateNameOptions,
  checkLabel,
  clusterClock,
  type KeyFormat,
  type ListedName,
  type OwnName,
  type OwnNames,
  ownerIn,
  type PublishOptions,
  type SavedName,
  signMessage
} from '@quorate/ports'
import type { RaftConsensus } from '../../../cluster/consensus/raft-consensus.ts'
import { FeatureOffError } from '../../../state/feature-levels.ts'
import type { OpErrorCode } from '../../../state/ops.ts'
import type { PinsetState } from '../../../state/pinset-state.ts'
import type { NameOperation, StoredName } from '../../../state/stored-name.ts'
import type { NameRouting } from '../resolve/ipns-records.ts'
import { generateKey, type NameKey, readKeyFile, writeKeyFile } from './key-files.ts'
import { describeName, findName, ownedId } from './labels.ts'
import { networkRecord } from './network-record.ts'
import { higherOf, signed, valueIn, withValue } from './signing.ts'

/** In each round, one of the concurrent changes of a name wins. */
const MAX_ATTEMPTS = 64
/** A new cluster raises its feature level a moment after it is ready. */
const LEVEL_WAIT_MS = 3_000
const LEVEL_PAUSE_MS = 100

const ERROR_CODES: Partial<Record<OpErrorCode, ErrorCode>> = {
  NAME_EXISTS: 'name-exists',
  NAME_NOT_FOUND: 'name-not-found',
  OWNER_NOT_FOUND: 'owner-not-found'
}

export interface LocalNamesComponents {
  readonly state: Pick<PinsetState, 'names' | 'series'>
  readonly consensus: Pick<RaftConsensus, 'commit' | 'requireOwners'>
  /** Whether all servers know names. */
  readonly isSupported: () => boolean
  /** Resolves once the state has all that is committed. Waits for a leader as a write does. */
  readonly catchUp: (options: AbortOptions) => Promise<void>
  /** The same, but resolves soon without a quorum. */
  readonly refresh: (options: AbortOptions) => Promise<unknown>
  /** Undefined on a private node. */
  readonly routing: NameRouting | undefined
  /** From the leader; empty if it does not answer. */
  readonly announcements: (options: AbortOptions) => Promise<ReadonlyMap<PeerIdString, Announcement>>
}

export class LocalNames implements OwnNames {
  readonly #parts: LocalNamesComponents

  constructor(components: LocalNamesComponents) {
    this.#parts = components
  }

  async list(options: AbortOptions = {}): Promise<readonly ListedName[]> {
    await this.#parts.refresh(options)
    const names = [...this.#parts.state.names().values()].sort((a, b) => (a.label < b.label ? -1 : 1))
    const announcements = names.length === 0 ? undefined : await this.#parts.announcements(options)
    return names.map((name) => ({
      ...describeName(name),
      ...(name.published && { announcement: announcements?.get(name.id) ?? { state: 'unknown' } })
    }))
  }

  async get(which: string, options: AbortOptions = {}): Promise<OwnName> {
    await this.#parts.refresh(options)
    return describeName(this.#find(which))
  }

  async create(label: string, options: CreateNameOptions = {}): Promise<OwnName> {
    checkLabel(label)
    const key = await generateKey(options)
    await this.#beforeChange(options)
    return await this.#add(newName(label, key), options)
  }

  async publish(which: string, value: string, options: PublishOptions = {}): Promise<OwnName> {
    return await this.#update(which, options, (name) => this.#withValue(name, value, options))
  }

  /**
   * The command that `publish` would commit, for a caller that commits it together with other changes. It fails with `NAME_CHANGED` if the name changes
   * first. Its record must not get out unless it is committed.
   */
  async prepare(which: string, value: string, options: PublishOptions = {}): Promise<NameOperation> {
    await this.#beforeChange(options)
    return { kind: 'name-update', name: await this.#withValue(this.#find(which), value, options) }
  }

  async rename(which: string, label: string, options: AbortOptions = {}): Promise<OwnName> {
    checkLabel(label)
    return await this.#update(which, options, async (name) => {
      // Their claims would stay with the former holder.
      if (ownerIn(label) !== ownerIn(name.label) && this.#parts.state.series().has(ownedId(name)))
        throw new ApiError(
          'bad-request',
          `the name "${name.label}" cannot change its owner while it has versions. Pin what it needs for the new owner, and remove the versions with: quorate-ctl pin rm`
        )
      return { ...name, label }
    })
  }

  async remove(which: string, options: AbortOptions = {}): Promise<OwnName> {
    await this.#beforeChange(options)
    const name = this.#find(which)
    await this.#commit({ kind: 'name-remove', id: name.id }, options)
    return describeName(name)
  }

  async importKey(label: string, file: Uint8Array, options: AbortOptions = {}): Promise<OwnName> {
    checkLabel(label)
    const key = await readKeyFile(file)
    await this.#beforeChange(options)
    const present = this.#parts.state.names().get(key.id)
    if (present?.label === label) return describeName(present)
    const found = await networkRecord(this.#parts.routing, key.id, options.signal)
    const name = { ...newName(label, key), isImported: true, highestSequence: found?.sequence ?? 0n }
    // A value that cannot be signed here does not keep the key out.
    const kept = found && (await withValue(name, found.value, { ttlMs: found.ttlMs }).catch(() => undefined))
    return await this.#add(kept ?? name, options)
  }

  async exportKey(which: string, format: KeyFormat, options: AbortOptions = {}): Promise<Uint8Array> {
    // Also without a quorum, so that keys can be saved from what is left of a cluster.
    await this.#parts.refresh(options)
    return writeKeyFile(this.#find(which), format)
  }

  async sign(which: string, message: Uint8Array, options: AbortOptions = {}): Promise<Uint8Array> {
    await this.#parts.refresh(options)
    return await signMessage(this.#find(which).key, message)
  }

  async publicKey(which: string, options: AbortOptions = {}): Promise<Uint8Array> {
    await this.#parts.refresh(options)
    return publicKeyToProtobuf(privateKeyFromProtobuf(this.#find(which).key).publicKey)
  }

  async saved(options: AbortOptions = {}): Promise<readonly SavedName[]> {
    await this.#parts.catchUp(options)
    return Array.from(this.#parts.state.names().values(), ({ label, key, highestSequence, published }) => ({
      label,
      key: key.slice(),
      sequence: highestSequence,
      ...(published && {
        published: { value: published.value, ttlMs: published.ttlMs, lifetimeMs: published.lifetimeMs }
      })
    }))
  }

  async restore(saved: SavedName, options: AbortOptions = {}): Promise<'restored' | 'present'> {
    const { label, sequence, published } = saved
    checkLabel(label)
    if (sequence !== BigInt.asUintN(64, sequence))
      throw new ApiError('bad-request', `the name "${label}" has the invalid sequence number ${sequence}`)
    const key = await readKeyFile(saved.key)
    await this.#beforeChange(options)
    if (this.#parts.state.names().has(key.id)) return 'present'
    const found = await networkRecord(this.#parts.routing, key.id, options.signal)
    const highestSequence = higherOf(sequence, found?.sequence ?? 0n)
    const name = { ...newName(label, key), isImported: true, highestSequence }
    await this.#add(published === undefined ? name : await withValue(name, published.value, published), options)
    return 'restored'
  }

  /** Signs the value again with a later end. The sequence number stays, as in Kubo. Does nothing if the name has changed since. */
  async renew(name: StoredName, options: AbortOptions): Promise<void> {
    if (name.published === undefined) return
    await this.#commit({ kind: 'name-update', name: await signed(name, name.published) }, options)
  }

  /** Makes the next value exceed a sequence number of the network. Does nothing if the name has changed since. */
  async noteSequence(name: StoredName, highestSequence: bigint, options: AbortOptions): Promise<void> {
    await this.#commit({ kind: 'name-update', name: { ...name, highestSequence } }, options)
  }

  #find(which: string): StoredName {
    return findName(this.#parts.state.names(), which)
  }

  async #withValue(name: StoredName, value: string, options: PublishOptions): Promise<StoredName> {
    const { ifValue, signal } = options
    const [current, next] = [name.published?.value ?? '', valueIn(value)]
    if (ifValue !== undefined && current !== (ifValue && valueIn(ifValue)) && current !== next) {
      const message = `the name "${name.label}" has ${current || 'no value'}, and ${ifValue || 'no value'} was expected`
      throw new ApiError('name-changed', message)
    }
    // The network may have been out of reach at the import.
    const isUnknown = name.isImported && name.published === undefined
    const found = isUnknown ? await networkRecord(this.#parts.routing, name.id, signal) : undefined
    return await withValue(
      { ...name, highestSequence: higherOf(name.highestSequence, found?.sequence ?? 0n) },
      next,
      options
    )
  }

  async #beforeChange({ signal }: AbortOptions): Promise<void> {
    await this.#parts.catchUp({ ...(signal && { signal }) })
    for (let waitedMs = 0; !this.#parts.isSupported(); waitedMs += LEVEL_PAUSE_MS) {
      if (waitedMs >= LEVEL_WAIT_MS)
        throw new FeatureOffError('names cannot be used yet: upgrade all servers, and start those that are down')
      await pauseOrThrow(LEVEL_PAUSE_MS, signal)
    }
  }

  async #add(name: StoredName, options: AbortOptions): Promise<OwnName> {
    await this.#commit({ kind: 'name-create', name }, options)
    return describeName(this.#find(name.id))
  }

  async #update(
    which: string,
    options: AbortOptions,
    change: (name: StoredName) => Promise<StoredName>
  ): Promise<OwnName> {
    await this.#beforeChange(options)
    const found = this.#find(which)
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const name = await change(this.#find(ownedId(found)))
      const revision = await this.#commit({ kind: 'name-update', name }, options)
      if (revision !== undefined) return describeName({ ...name, revision })
    }
    throw new ApiError(
      'name-changed',
      `other requests have changed the name "${found.label}" ${MAX_ATTEMPTS} times meanwhile`
    )
  }

  /** @returns the index of the command; undefined if the name had changed, or the result is not known any more */
  async #commit(operation: NameOperation, { signal }: AbortOptions): Promise<number | undefined> {
    // An older server would not check that the owner exists.
    if ('name' in operation && ownerIn(operation.name.label) !== undefined) this.#parts.consensus.requireOwners()
    const { index, result } = await this.#parts.consensus.commit(operation, { ...(signal && { signal }) })
    if (result.ok) return index
    if (result.code === 'NAME_CHANGED' || result.code === 'RESULT_GONE') return undefined
    throw new ApiError(ERROR_CODES[result.code] ?? 'bad-request', result.message)
  }
}

const newName = (label: string, key: NameKey): StoredName => ({
  ...key,
  label,
  isImported: false,
  createdMs: clusterClock.now(),
  revision: 0,
  highestSequence: 0n,
  published: undefined
})
