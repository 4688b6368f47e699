/** Sends batches to the cluster, and counts the outcomes. The blocks of one batch are sent while earlier ones wait for their copies. */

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
  /** What the cluster has said, and about how many pins. */
  readonly notes = new Map<string, number>()
  readonly #parts: BatchSenderComponents
  /** The roots of sharded content that were counted. */
  readonly #roots = new Map<string, Success>()
  readonly #running = new Set<Promise<void>>()
  readonly #ended = new AbortController()
  readonly #signal: AbortSignal
  #hasMetDamage = false

  constructor(components: BatchSenderComponents, signal: AbortSignal) {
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

  /** For a root of sharded content, which is pinned before its parts have their outcomes. */
  failRoot(root: ListedPin, reason: string): void {
    const outcome = this.#roots.get(root.cid)
    if (outcome === undefined) return
    this.counts[outcome]--
    this.fail(root, reason)
  }

  /**
   * Resolves when the blocks are sent.
   *
   * @param allowIncomplete - for pins that lacked content when the backup was made. They are pinned, so that their options are not lost
   * @throws the error of an earlier batch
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

  /** Resolves when all batches have their outcomes. */
  async flush(): Promise<void> {
    await Promise.all(this.#running)
    this.#signal.throwIfAborted()
  }

  /** The cluster verifies each block. Hashing it here too is needed only to find the damaged ones, once the cluster has refused a batch. */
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
