/** The running cluster, as `copy-pins.ts` needs it: what it has of a pin, and how it gets the rest. It is called through the REST API. */

import { type AbortOptions, retry } from '@quorate/base'
import { ApiError, errorCodes, PinNotFoundError, parseCid, type QuorateClient } from '@quorate/client'
import type { PinSource, SourcePin } from './pin-source.ts'

/** How long a request is repeated while the cluster is busy, or has no leader. */
const RETRY_MS = 60_000
/** The options of an upload are part of its URL, whose length is limited. */
const MAX_UPLOAD_NAME_BYTES = 512

export type Holding =
  | { readonly kind: 'absent' }
  /** The minimum number of copies is on disk. */
  | { readonly kind: 'complete' }
  | { readonly kind: 'lacking'; readonly copies: number; readonly reason: string }
  /** The cluster has a pin that keeps less than that of the source. */
  | { readonly kind: 'conflict'; readonly reason: string }

export class TargetCluster {
  readonly #client: QuorateClient
  readonly #call: { readonly signal: AbortSignal }

  constructor(client: QuorateClient, signal: AbortSignal) {
    this.#client = client
    this.#call = { signal }
  }

  /** The member whose IPFS node has this ID. */
  async memberWith(
    ipfsId: string | undefined
  ): Promise<{ readonly id: string; readonly peername: string } | undefined> {
    const peers = await this.#retrying(() => Array.fromAsync(this.#client.peers(this.#call)))
    return ipfsId === undefined ? undefined : peers.find(({ ipfs }) => ipfs.id === ipfsId)
  }

  /** @throws {SyntaxError} if the CID is invalid */
  async holding({ cid, mode }: Pick<SourcePin, 'cid' | 'mode'>): Promise<Holding> {
    // A stale answer could hide a pin, which would then be replaced.
    const asked = { ...this.#call, consistency: 'linearizable' } as const
    const found = await this.#retrying(() => this.#client.allocation(cid, asked)).catch((error: unknown) => {
      if (!(error instanceof PinNotFoundError)) throw error
    })
    if (found === undefined) return { kind: 'absent' }
    const { pin } = found
    // The shards of sharded content have their own pins.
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
    // As for an upload, a majority is enough for a pin on all peers.
    const least = pin.replicationFactorMin > 0 ? pin.replicationFactorMin : Math.floor(all.length / 2) + 1
    if (copies >= least) return { kind: 'complete' }
    const causes = missing.slice(0, 3).map(({ peername, status, error }) => `${peername}: ${error || status}`)
    return { kind: 'lacking', copies, reason: `it has ${copies} of at least ${least} copies (${causes.join('; ')})` }
  }

  /** Pins a CID that the cluster does not have. @param holder - a member that is to keep a copy */
  async pin({ cid, name, mode, metadata, origins }: SourcePin, holder?: string): Promise<void> {
    const item = { cid, name, mode, metadata, origins, userAllocations: holder === undefined ? [] : [holder] }
    const [answer] = await this.#retrying(() => Array.fromAsync(this.#client.pinMany([item], this.#call)))
    if (answer?.error !== '') throw new Error(answer?.error ?? 'the peer has not answered')
  }

  /**
   * Copies the content of a pin, and then pins it if it is new. An upload that breaks off leaves no pin.
   *
   * @param onBytes - is told the size of each piece
   * @returns whether the minimum number of copies is known to be on disk
   */
  async copy(
    pin: SourcePin,
    archive: NonNullable<PinSource['archive']>,
    { isNew, onBytes }: { readonly isNew: boolean; readonly onBytes: (bytes: number) => void }
  ): Promise<boolean> {
    const { name, mode, metadata, origins } = pin
    const cid = parseCid(pin.cid)
    const isPlain =
      Object.keys(metadata).length + origins.length === 0 && Buffer.byteLength(name) <= MAX_UPLOAD_NAME_BYTES
    // An upload that pins also protects its blocks from the garbage collection, and waits for the copies.
    const pins = isNew && mode === 'recursive' && isPlain
    async function* content(options: AbortOptions): AsyncGenerator<Uint8Array> {
      for await (const piece of archive({ ...pin, cid }, options)) {
        onBytes(piece.length)
        yield piece
      }
    }
    const options = { format: 'car', ...(pins ? { name } : { noPin: true }) } as const
    const outputs = await this.#retrying(async () => {
      // The archive is opened only when the client reads it, and closed if the client stops.
      const file = { path: `${cid}.car`, content: content(this.#call) }
      return await Array.fromAsync(this.#client.add([file], options, this.#call))
    })
    const root = outputs.at(-1)
    if (pins && root?.cid === cid) return root.shortfall === undefined
    if (isNew) await this.pin(pin)
    else await this.#retrying(() => this.#client.recover(cid, this.#call))
    return false
  }

  /** Called after a pin has failed. @throws if the other pins would fail too */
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
