/**
 * Calls to Kubo that concurrent pins share. None of them fetches a block, so a pin without a provider cannot delay another. Each is only a shortcut: if it
 * fails, `kubo-connector.ts` makes the calls for each pin alone.
 */

import { CallGroups } from '@quorate/base'
import { IpfsRequestError } from '../errors.ts'
import { missingCidIn } from '../foreign-errors.ts'
import type { CidString } from '../types.ts'
import { type KuboRpc, MAX_ARGUMENT_BYTES, MAX_ARGUMENTS } from './rpc.ts'

interface Leaf {
  readonly cid: CidString
  readonly signal: AbortSignal | undefined
}

const LIMITS = { maxItems: MAX_ARGUMENTS, maxBytes: MAX_ARGUMENT_BYTES }

export class SharedPins {
  readonly #rpc: Pick<KuboRpc, 'run'>
  readonly #timeoutMs: number
  readonly #lookups = new CallGroups<CidString, ReadonlySet<string>>(
    (cids, signal) => this.#findMissing(cids(), signal),
    { ...LIMITS, bytesOf: ({ length }) => length }
  )
  readonly #leaves = new CallGroups<Leaf, boolean>((leaves) => this.#pinLeaves(leaves()), {
    ...LIMITS,
    bytesOf: ({ cid }) => cid.length
  })

  /** @param timeoutMs - of a look-up. 0: no limit */
  constructor(rpc: Pick<KuboRpc, 'run'>, timeoutMs: number) {
    this.#rpc = rpc
    this.#timeoutMs = timeoutMs
  }

  /** True if Kubo lacks this block, and therefore has no pin of it. False if it has the block, or if that is unknown. */
  async lacks(cid: CidString, signal: AbortSignal | undefined): Promise<boolean> {
    return (await this.#lookups.add(cid, signal)).has(cid)
  }

  /**
   * Makes a recursive pin.
   *
   * @param cid - of a block without links that Kubo has
   * @returns false if it is unknown whether the pin was made
   */
  pinLeaf(cid: CidString, signal: AbortSignal | undefined): Promise<boolean> {
    return this.#leaves.add({ cid, signal }, signal)
  }

  /** `pin/ls` and `block/stat` stop at the first CID that is missing, but `refs` reports each of them. */
  async #findMissing(cids: readonly CidString[], signal: AbortSignal): Promise<ReadonlySet<string>> {
    const missing = new Set<string>()
    // The depth of 0 keeps Kubo from waiting for the blocks below those that it has.
    const params = { offline: 'true', recursive: 'true', 'max-depth': '0' }
    try {
      await this.#rpc.run('refs', { args: cids, params, signal, timeoutMs: this.#timeoutMs }, (line) => {
        const cid = missingCidIn(line)
        if (cid !== undefined && cids.includes(cid)) missing.add(cid)
      })
    } catch (error) {
      if (!(error instanceof IpfsRequestError)) throw error
    }
    return missing
  }

  async #pinLeaves(leaves: readonly Leaf[]): Promise<boolean> {
    // Any caller ends the call. Otherwise Kubo could make a cancelled pin after the unpin that follows it.
    const signal = AbortSignal.any(leaves.flatMap((leaf) => leaf.signal ?? []))
    const args = [...new Set(leaves.map(({ cid }) => cid))]
    let isPinned = false
    try {
      await this.#rpc.run('pin/add', { args, params: { recursive: 'true', offline: 'true' }, signal }, (line) => {
        isPinned ||= (line as { Pins?: unknown[] | null } | null)?.Pins?.length === args.length
      })
      return isPinned
    } catch {
      return false
    }
  }
}
