/**
 * Sends batches of pins and their blocks to the cluster, and counts the outcomes. The blocks of the next batch are sent
 * while an earlier batch is still waiting for its copies.
 */

import type { Block, PinOutcome, RestoreDestination } from '../ports.ts'
import type { Batch } from './batch.ts'
import type { BlockReader } from './block-reader.ts'
import type { ListedPin } from './listed-pin.ts'
import type { FailedPin } from './report.ts'
import type { StoredContent } from './stored-content.ts'

const BATCHES_AT_ONCE = 2

type Success = 'restored' | 'present'

export interface BatchSenderComponents {
  readonly destination: RestoreDestination
  readonly content: StoredContent
  readonly reader: BlockReader
  readonly onProgress: () => void
}

export class BatchSender implements AsyncDisposable {
  readonly counts = { restored: 0, present: 0 }
  bytes = 0
  readonly failed: FailedPin[] = []
  /** The number of restored shares whose links stay off. */
  linksOff = 0
  /** Each note that the cluster has returned, with the number of pins that it applies to. */
  readonly notes = new Map<string, number>()
  readonly #parts: BatchSenderComponents
  /** The outcome that was counted for each root of sharded content, by CID, so that `failRoot` can reverse it. */
  readonly #roots = new Map<string, Success>()
  readonly #running = new Set<Promise<void>>()
  readonly #ended = new AbortController()
  readonly #signal: AbortSignal
  readonly #withShares: boolean
  #hasMetDamage = false

  constructor(components: BatchSenderComponents, withShares: boolean, signal: AbortSignal) {
    this.#withShares = withShares
    this.#parts = components
    this.#signal = AbortSignal.any([signal, this.#ended.signal])
  }

  succeed({ cid, needs }: ListedPin, outcome: Success): void {
    this.counts[outcome]++
    if (needs === 'nothing') this.#roots.set(cid, outcome)
  }

  fail({ cid, name, owner }: ListedPin, reason: string): void {
    this.failed.push({ cid, name, reason: owner === undefined ? reason : `${reason} (the pin of the owner ${owner})` })
  }

  /**
   * Changes the outcome of a root of sharded content from success to failure. This is needed because a root is pinned
   * before the outcomes of its shards are known.
   */
  failRoot(root: ListedPin, reason: string): void {
    const outcome = this.#roots.get(root.cid)
    if (outcome === undefined) return
    this.counts[outcome]--
    this.fail(root, reason)
  }

  /**
   * Starts to restore a batch. Resolves when its blocks have been sent, which may be before its pins have their
   * outcomes.
   *
   * @param allowIncomplete - true for pins whose content was already incomplete when the backup was made. They are
   *   pinned anyway, so that their options are not lost
   * @throws the error of an earlier batch that failed
   */
  async send(batch: Batch | undefined, allowIncomplete = false): Promise<void> {
    if (batch === undefined) return
    while (this.#running.size >= BATCHES_AT_ONCE) await Promise.race(this.#running)
    this.#signal.throwIfAborted()
    const sent = Promise.withResolvers<void>()
    const running = this.#restoreVerified(batch, sent.resolve, allowIncomplete)
      .catch((error: unknown) => this.#ended.abort(error))
      .then(() => void this.#running.delete(running))
    this.#running.add(running)
    await Promise.race([sent.promise, running])
  }

  /** Resolves when the outcomes of all batches are known. */
  async flush(): Promise<void> {
    await Promise.all(this.#running)
    this.#signal.throwIfAborted()
  }

  /**
   * Restores one batch. The cluster verifies every block, so blocks are normally sent without being hashed here. If the
   * cluster rejects a batch, that batch is sent again with local hashing to find the damaged blocks, and all later
   * batches are hashed too.
   */
  async #restoreVerified({ pins, nodes }: Batch, onSent: () => void, allowIncomplete: boolean): Promise<void> {
    const { destination, reader } = this.#parts
    const hashes = this.#hasMetDamage || destination.mayBeDamage === undefined
    let bytes = 0
    const count = (more: number): void => {
      bytes += more
      this.bytes += more
      this.#parts.onProgress()
    }
    async function* counted(blocks: AsyncIterable<Block>): AsyncGenerator<Block> {
      for await (const block of blocks) {
        count(block.bytes.length)
        yield block
      }
      onSent()
    }
    try {
      await this.#restore(pins, counted(reader.blocks(nodes, this.#signal, hashes)), allowIncomplete)
    } catch (error) {
      if (hashes || this.#signal.aborted || !destination.mayBeDamage?.(error)) throw error
      this.#hasMetDamage = true
      count(-bytes)
      await this.#restoreVerified({ pins, nodes }, onSent, allowIncomplete)
    }
  }

  async #restore(pins: readonly ListedPin[], blocks: AsyncIterable<Block>, allowIncomplete: boolean): Promise<void> {
    const outcomes = await this.#parts.destination.restore(
      pins.map(({ line }) => line),
      blocks,
      this.#signal,
      {
        allowIncomplete,
        withShares: this.#withShares,
        onLinkOff: () => this.linksOff++,
        onUnused: (bytes) => this.#parts.reader.giveBack(bytes),
        onNote: (note) => this.notes.set(note, (this.notes.get(note) ?? 0) + 1)
      }
    )
    for (const [at, pin] of pins.entries()) this.#count(pin, outcomes[at]!, allowIncomplete)
    this.#parts.onProgress()
  }

  #count(pin: ListedPin, outcome: PinOutcome, isIncomplete: boolean): void {
    const gap = (): string | undefined => this.#parts.content.gapOf(pin)?.reason
    if (typeof outcome === 'object') this.fail(pin, (isIncomplete ? undefined : gap()) ?? outcome.refused)
    else if (isIncomplete) this.fail(pin, `it is pinned, but lacked content when the backup was made: ${gap()}`)
    else this.succeed(pin, outcome)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ended.abort()
    await Promise.all(this.#running)
  }
}
