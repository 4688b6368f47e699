/**
 * Manages the cluster's own names on a server (decision 0053).
 *
 * Changes use compare-and-set: the server reads the name, signs a new record, and commits it on the condition that the
 * name has not changed since the read. If another change was faster, the signed record is discarded. Two different
 * values with the same sequence number are therefore never published. `republisher.ts` announces the committed records.
 */

import { privateKeyFromProtobuf, publicKeyToProtobuf } from '@libp2p/crypto/keys'
import type { AbortOptions } from '@quorate/base'
import { ApiError, type ErrorCode, type PeerIdString } from '@quorate/client/api'
import type {
  Announcement,
  CreateNameOptions,
  KeyFormat,
  ListedName,
  OwnName,
  OwnNames,
  PublishOptions,
  SavedName
} from '@quorate/ports'
import { checkLabel, clusterClock, ownerIn, signMessage } from '@quorate/rules'
import type { RaftConsensus } from '../../../cluster/consensus/raft-consensus.ts'
import type { OpErrorCode } from '../../../state/log/ops.ts'
import { listedBy } from '../../../state/names/series.ts'
import type { NameOperation, StoredName } from '../../../state/names/stored-name.ts'
import type { PinsetState } from '../../../state/pinset-state.ts'
import type { NameRouting } from '../resolve/ipns-records.ts'
import { generateKey, type NameKey, readKeyFile, writeKeyFile } from './key-files.ts'
import { describeName, findName, ownedId } from './labels.ts'
import { networkRecord } from './network-record.ts'
import { higherOf, signed, valueIn, withValue } from './signing.ts'

/**
 * Maximum number of compare-and-set attempts for one change. In each round, one of the concurrent changes of a name
 * succeeds.
 */
const MAX_ATTEMPTS = 64

const ERROR_CODES: Partial<Record<OpErrorCode, ErrorCode>> = {
  NAME_EXISTS: 'name-exists',
  NAME_NOT_FOUND: 'name-not-found',
  OWNER_NOT_FOUND: 'owner-not-found',
  OVER_QUOTA: 'over-quota'
}

export interface LocalNamesComponents {
  readonly state: Pick<PinsetState, 'names' | 'series'>
  readonly consensus: Pick<RaftConsensus, 'commit'>
  /**
   * Resolves once this server has applied everything that is committed. Like a write, it waits until there is a leader.
   */
  readonly catchUp: (options: AbortOptions) => Promise<void>
  /** Like `catchUp`, but if there is no quorum, it resolves after a short time with the local state unchanged. */
  readonly refresh: (options: AbortOptions) => Promise<unknown>
  /** Access to the DHT and the routers. Undefined if the IPFS node is on a private network. */
  readonly routing: NameRouting | undefined
  /** Returns the leader's announcement status for each name, or an empty map if the leader does not answer. */
  readonly announcements: (options: AbortOptions) => Promise<ReadonlyMap<PeerIdString, Announcement>>
}

export class LocalNames implements OwnNames {
  /** Called before the removal of a name is acknowledged. Must not reject. */
  onRemoved: (id: string, options: AbortOptions) => Promise<void> = async () => undefined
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
    await this.#parts.catchUp(options)
    return await this.#add(newName(label, key), options)
  }

  async publish(which: string, value: string, options: PublishOptions = {}): Promise<OwnName> {
    return await this.#update(which, options, (name) => this.#withValue(name, value, options))
  }

  /**
   * Returns the command that `publish` would commit, so that it can be committed together with other changes. The
   * command fails with `NAME_CHANGED` if the name changes first. The signed record in it must not be revealed unless
   * the command is committed.
   */
  async prepare(which: string, value: string, options: PublishOptions = {}): Promise<NameOperation> {
    await this.#parts.catchUp(options)
    return { kind: 'name-update', name: await this.#withValue(this.#find(which), value, options) }
  }

  async rename(which: string, label: string, options: AbortOptions = {}): Promise<OwnName> {
    checkLabel(label)
    return await this.#update(which, options, async (name) => {
      // Refuse the transfer, because the claims of the versions would stay with the previous owner.
      const series = this.#parts.state.series().get(ownedId(name))
      if (ownerIn(label) !== ownerIn(name.label) && series !== undefined && listedBy(series).length > 0)
        throw new ApiError(
          'bad-request',
          `the name "${name.label}" cannot change its owner while it has versions. Pin what it needs for the new owner, and remove the versions with: quorate-ctl pin rm`
        )
      return { ...name, label }
    })
  }

  async remove(which: string, options: AbortOptions = {}): Promise<OwnName> {
    await this.#parts.catchUp(options)
    const name = this.#find(which)
    await this.#commit({ kind: 'name-remove', id: name.id }, options)
    await this.onRemoved(ownedId(name), options)
    return describeName(name)
  }

  async importKey(label: string, file: Uint8Array, options: AbortOptions = {}): Promise<OwnName> {
    checkLabel(label)
    const key = await readKeyFile(file)
    await this.#parts.catchUp(options)
    const present = this.#parts.state.names().get(key.id)
    if (present?.label === label) return describeName(present)
    const found = await networkRecord(this.#parts.routing, key.id, options.signal)
    const name = { ...newName(label, key), isImported: true, highestSequence: found?.sequence ?? 0n }
    // Keep the value that the network has. If that value cannot be signed here, the key is still imported, without a
    // value.
    const kept = found && (await withValue(name, found.value, { ttlMs: found.ttlMs }).catch(() => undefined))
    return await this.#add(kept ?? name, options)
  }

  async exportKey(which: string, format: KeyFormat, options: AbortOptions = {}): Promise<Uint8Array> {
    // This works without a quorum too, so that keys can be rescued from the remains of a cluster.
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
    await this.#parts.catchUp(options)
    if (this.#parts.state.names().has(key.id)) return 'present'
    const found = await networkRecord(this.#parts.routing, key.id, options.signal)
    const highestSequence = higherOf(sequence, found?.sequence ?? 0n)
    const name = { ...newName(label, key), isImported: true, highestSequence }
    await this.#add(published === undefined ? name : await withValue(name, published.value, published), options)
    return 'restored'
  }

  /**
   * Signs the current value again with a later expiry time. As in Kubo, the sequence number stays the same. Does
   * nothing if the name has changed since it was read.
   */
  async renew(name: StoredName, options: AbortOptions): Promise<void> {
    if (name.published === undefined) return
    await this.#commit({ kind: 'name-update', name: await signed(name, name.published) }, options)
  }

  /**
   * Records a higher sequence number that was seen on the network, so that the next published value exceeds it. Does
   * nothing if the name has changed since it was read.
   */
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
    // Look up the sequence number again, because the network may have been unreachable when the key was imported.
    const isUnknown = name.isImported && name.published === undefined
    const found = isUnknown ? await networkRecord(this.#parts.routing, name.id, signal) : undefined
    return await withValue(
      { ...name, highestSequence: higherOf(name.highestSequence, found?.sequence ?? 0n) },
      next,
      options
    )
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
    await this.#parts.catchUp(options)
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

  /**
   * Commits a command.
   *
   * @returns the command's log index. Undefined if the name had changed, or if the command's result is not stored any
   *   more
   */
  async #commit(operation: NameOperation, { signal }: AbortOptions): Promise<number | undefined> {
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
