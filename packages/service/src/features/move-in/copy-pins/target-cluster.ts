/**
 * The operations that `copy-pins.ts` performs on the running cluster, through its REST API: checking the state of a
 * pin, pinning, and uploading content.
 */

import { type AbortOptions, fallbackOn, retry } from '@quorate/base'
import { ApiError, errorCodes, PinNotFoundError, parseCid, type QuorateClient } from '@quorate/client'
import { isPrivate } from '@quorate/client/api'
import type { PinSource, SourcePin } from './pin-source.ts'

/** Maximum time for which a request is retried while the cluster is busy or has no leader. */
const RETRY_MS = 60_000
/**
 * Longest pin name that is sent with an upload. The options of an upload are part of its URL, whose length is limited.
 */
const MAX_UPLOAD_NAME_BYTES = 512

/** How much of a source's pin the cluster has. */
export type Holding =
  | { readonly kind: 'absent' }
  /** The cluster has stored the pin's minimum number of copies. */
  | { readonly kind: 'complete' }
  | { readonly kind: 'lacking'; readonly copies: number; readonly isWithheld: boolean; readonly reason: string }
  /** The cluster has a pin for the CID, but it keeps less content than the source's pin does. */
  | { readonly kind: 'conflict'; readonly reason: string }

export class TargetCluster {
  readonly #client: QuorateClient
  readonly #call: { readonly signal: AbortSignal }
  readonly #privacy: { readonly private?: boolean }

  /** @param pinsPrivately - whether new pins are private. By default, the cluster decides */
  constructor(client: QuorateClient, signal: AbortSignal, pinsPrivately: boolean | undefined) {
    this.#client = client
    this.#call = { signal }
    this.#privacy = pinsPrivately === undefined ? {} : { private: pinsPrivately }
  }

  /** Whether the cluster gives its public pins to strangers. */
  async isPublic(): Promise<boolean> {
    return (await this.#retrying(() => this.#client.differences.status(undefined, this.#call))).isPublic
  }

  /** Returns the member whose IPFS node has the given ID, if there is one. */
  async memberWith(
    ipfsId: string | undefined
  ): Promise<{ readonly id: string; readonly peername: string } | undefined> {
    const peers = await this.#retrying(() => Array.fromAsync(this.#client.peers(this.#call)))
    return ipfsId === undefined ? undefined : peers.find(({ ipfs }) => ipfs.id === ipfsId)
  }

  /** Returns how much of a pin the cluster already has. @throws {SyntaxError} if the CID is invalid */
  async holding({ cid, mode }: Pick<SourcePin, 'cid' | 'mode'>): Promise<Holding> {
    // The read is linearizable, because a stale answer could hide an existing pin, which would then be overwritten.
    const asked = { ...this.#call, consistency: 'linearizable' } as const
    const found = await this.#retrying(() => this.#client.allocation(cid, asked)).catch(fallbackOn(PinNotFoundError))
    if (found === undefined) return { kind: 'absent' }
    const { pin } = found
    // Sharded content counts as complete, because its shards have their own pins.
    if (pin.type !== 'pin') return { kind: 'complete' }
    if (pin.mode === 'direct' && mode === 'recursive') {
      const reason =
        'the cluster has a direct pin, which keeps only the root block. Pin it again with `quorate-ctl pin add`'
      return { kind: 'conflict', reason }
    }
    const { peerMap } = await this.#retrying(() => this.#client.status(cid, this.#call))
    const all = Object.values(peerMap).filter(({ status }) => status !== 'remote')
    const missing = all.filter(({ status }) => status !== 'pinned')
    const copies = all.length - missing.length
    // As with an upload, a pin that is replicated to all peers is complete when a majority of them has it.
    const least = pin.replicationFactorMin > 0 ? pin.replicationFactorMin : Math.floor(all.length / 2) + 1
    if (copies >= least) return { kind: 'complete' }
    const causes = missing.slice(0, 3).map(({ peername, status, error }) => `${peername}: ${error || status}`)
    return {
      kind: 'lacking',
      copies,
      isWithheld: isPrivate(pin),
      reason: `it has ${copies} of at least ${least} copies (${causes.join('; ')})`
    }
  }

  /** Pins a CID that the cluster does not have yet. @param holder - a member to which the pin must be allocated */
  async pin({ cid, name, mode, metadata, origins }: SourcePin, holder?: string): Promise<void> {
    const item = {
      ...this.#privacy,
      cid,
      name,
      mode,
      metadata,
      origins,
      userAllocations: holder === undefined ? [] : [holder]
    }
    const [answer] = await this.#retrying(() => Array.fromAsync(this.#client.pinMany([item], this.#call)))
    if (answer?.error !== '') throw new Error(answer?.error ?? 'the peer has not answered')
  }

  /**
   * Uploads the content of a pin, and pins it if it is new. An interrupted upload leaves no pin.
   *
   * @param onBytes - called with the size of each uploaded piece
   * @returns whether the minimum number of copies is known to be stored
   */
  async copy(
    pin: SourcePin,
    archive: NonNullable<PinSource['archive']>,
    {
      isNew,
      isWithheld,
      onBytes
    }: { readonly isNew: boolean; readonly isWithheld: boolean; readonly onBytes: (bytes: number) => void }
  ): Promise<boolean> {
    const { name, mode, metadata, origins } = pin
    const cid = parseCid(pin.cid)
    const isPlain =
      Object.keys(metadata).length + origins.length === 0 && Buffer.byteLength(name) <= MAX_UPLOAD_NAME_BYTES
    // Where possible, the upload itself creates the pin. It then also protects its blocks from garbage collection, and
    // waits for the copies.
    const pins = isNew && mode === 'recursive' && isPlain
    async function* content(options: AbortOptions): AsyncGenerator<Uint8Array> {
      for await (const piece of archive({ ...pin, cid }, options)) {
        onBytes(piece.length)
        yield piece
      }
    }
    // The blocks of an existing pin are stored with the privacy of that pin.
    const privacy = isNew ? this.#privacy : isWithheld && { private: true }
    const options = { format: 'car', ...privacy, ...(pins ? { name } : { noPin: true }) } as const
    const outputs = await this.#retrying(async () => {
      // The archive is opened only when the request reads it, and is closed if the request stops early.
      const file = { path: `${cid}.car`, content: content(this.#call) }
      return await Array.fromAsync(this.#client.add([file], { ...options, allowFewerCopies: true }, this.#call))
    })
    const root = outputs.at(-1)
    if (pins && root?.cid === cid) return root.shortfall === undefined
    if (isNew) await this.pin(pin)
    else await this.#retrying(() => this.#client.recover(cid, this.#call))
    return false
  }

  /** Called after a pin has failed. @throws if the cause would make all other pins fail too */
  async checkAfter(error: unknown): Promise<void> {
    const isOfAll = [
      'unauthorized',
      'forbidden',
      'role-missing',
      'read-only',
      'no-leader',
      'consensus-unavailable',
      'ipfs-unavailable'
    ]
    if (error instanceof ApiError && isOfAll.includes(error.code)) throw error
    await this.#retrying(() => this.#client.version(this.#call))
  }

  #retrying<T>(attempt: () => Promise<T>): Promise<T> {
    const isTemporary = (error: unknown): boolean =>
      error instanceof ApiError && (error.code === 'no-leader' || [429, 503].includes(errorCodes[error.code].status))
    return retry(attempt, { ...this.#call, firstPauseMs: 250, longestPauseMs: 2000, timeoutMs: RETRY_MS, isTemporary })
  }
}
