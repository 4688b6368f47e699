/**
 * Combines the Kubo calls of concurrent pins into shared calls. No shared call fetches a block from the network, so a
 * pin without a provider cannot delay another pin. Sharing is only an optimization: if a shared call fails,
 * `kubo-connector.ts` makes separate calls for each pin.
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

  /** @param timeoutMs - the timeout for checking which blocks Kubo lacks, or 0 for no timeout */
  constructor(rpc: Pick<KuboRpc, 'run'>, timeoutMs: number) {
    this.#rpc = rpc
    this.#timeoutMs = timeoutMs
  }

  /**
   * Returns true if Kubo lacks this block, and therefore cannot have pinned it. Returns false if Kubo has the block, or
   * if the check was inconclusive.
   */
  async lacks(cid: CidString, signal: AbortSignal | undefined): Promise<boolean> {
    return (await this.#lookups.add(cid, signal)).has(cid)
  }

  /**
   * Pins a single block recursively, in a call that is shared with other such pins.
   *
   * @param cid - a block that has no links and that Kubo already has
   * @returns true if the pin was created, or false if that is unknown
   */
  pinLeaf(cid: CidString, signal: AbortSignal | undefined): Promise<boolean> {
    return this.#leaves.add({ cid, signal }, signal)
  }

  /**
   * Returns the CIDs whose blocks Kubo lacks. It uses the command `refs`, which reports every missing CID, whereas
   * `pin/ls` and `block/stat` stop at the first.
   */
  async #findMissing(cids: readonly CidString[], signal: AbortSignal): Promise<ReadonlySet<string>> {
    const missing = new Set<string>()
    // A maximum depth of 0 prevents Kubo from waiting for the children of the blocks that it has.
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
    // The shared call is aborted as soon as any one of its callers cancels. Otherwise Kubo could create the cancelled
    // pin after the unpin that follows the cancellation.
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
