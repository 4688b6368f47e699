/** The interface through which a peer reaches the trees, and what its versions for servers and clients share. */

import { type AbortOptions, Semaphore } from '@quorate/base'
import { ApiError, type CidString, type PeerIdString } from '@quorate/client/api'
import type { FileLock, LockRequest } from '@quorate/ports'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { type Placement, type TemporaryClaim, type TreeRecord, treeMethods } from './calls.ts'
import type { ChangeRequest, Verdict } from './change.ts'

/** Implemented by `local-trees.ts` and `remote-trees.ts`. `tree` is the name of an owner, or '' for the operators. */
export interface TreeLink {
  read(
    tree: string,
    isLinearizable: boolean,
    call: AbortOptions & { readonly destination?: string | undefined }
  ): Promise<TreeRecord>
  list(call: AbortOptions): Promise<readonly TreeRecord[]>
  /** Returns the holders that the next version of the tree would get, or with `isPublic` a public upload. */
  plan(tree: string, call: AbortOptions & { readonly isPublic?: boolean | undefined }): Promise<Placement>
  claim(claim: TemporaryClaim, call: AbortOptions): Promise<Placement>
  /** Sets the retention period. */
  keep(tree: string, keepMs: number | undefined, call: AbortOptions): Promise<void>
  setPublic(tree: string, isPublic: boolean, call: AbortOptions): Promise<void>
  /** Ends a temporary claim, if it exists. */
  release(tree: string, cid: CidString, call: AbortOptions): Promise<void>
  /** Returns the list of the tree's purged files (`purged-files.ts`), if it has one. */
  purged(tree: string, call: AbortOptions): Promise<Uint8Array | undefined>
  /** Lists locks, or takes a change of them to the leader. */
  locks(tree: string, request: LockRequest, call: AbortOptions): Promise<readonly FileLock[]>
  /** Takes a change to the leader, and repeats it if the leader changes. */
  change(request: ChangeRequest, call: AbortOptions): Promise<Verdict>
}

/** How often a server reports that it is still working on a change. */
export const HEARTBEAT_MS = 1000
const SILENCE_MS = 10_000

/** Sends a change to a server. `index` is a log index at which the verdict has been applied. */
export async function sendChange(
  rpc: Pick<PeerRpc, 'stream'>,
  server: PeerIdString,
  request: ChangeRequest & { readonly isForwarded: boolean },
  signal: AbortSignal
): Promise<{ readonly verdict: Verdict; readonly index: number }> {
  const rows = rpc.stream(server, treeMethods.change, request, { signal, timeoutMs: SILENCE_MS })
  for await (const { verdict, index } of rows) if (verdict !== undefined) return { verdict, index }
  throw new Error(`${server} has not answered a change of a tree`)
}

/** Limits on the memory of the changes that wait at one peer. The operators do not share their limit with owners. */
const MAX_BYTES = { operators: 32e6, owner: 8e6, allOwners: 64e6 } as const
/** Estimated memory of a waiting change: this overhead, plus its text and the decoded edits. */
const OVERHEAD_BYTES = 8192
const BYTES_PER_CHARACTER = 4
/** An owner without waiting changes may always send one of this size, however much other owners have queued. */
const SMALL_BYTES = 32_768
/** Limits on the changes that a peer has sent to a server. A server accepts 256 calls of all kinds from one peer. */
const MAX_CALLS = { operators: 64, owner: 8, allOwners: 64 } as const

/** Limits the changes that wait at this peer, so that no owner can use up the memory or the calls that others need. */
export class Admission {
  readonly #trees = new Map<string, { bytes: number; readonly calls: Semaphore }>()
  readonly #callsOfOwners = new Semaphore(MAX_CALLS.allOwners)
  #bytesOfOwners = 0

  /**
   * Runs `work` while the request counts towards the limits.
   *
   * @param work - passes each call to another peer through `inTurn`
   * @throws {ApiError} `rate-limited`
   */
  async run<T>(
    { tree, change }: ChangeRequest,
    work: (inTurn: <R>(call: () => Promise<R>) => Promise<R>) => Promise<T>
  ): Promise<T> {
    const kind = tree === '' ? 'operators' : 'owner'
    const account = this.#trees.get(tree) ?? { bytes: 0, calls: new Semaphore(MAX_CALLS[kind]) }
    const bytes = OVERHEAD_BYTES + BYTES_PER_CHARACTER * change.length
    const ofOwners = kind === 'owner' ? bytes : 0
    const isExempt = kind === 'operators' || account.bytes + bytes <= SMALL_BYTES
    if (account.bytes + bytes > MAX_BYTES[kind] || (!isExempt && this.#bytesOfOwners + bytes > MAX_BYTES.allOwners))
      throw new ApiError('rate-limited', 'too many changes of files are waiting. Try again later', {
        retryAfterMs: 1000
      })
    this.#trees.set(tree, account)
    account.bytes += bytes
    this.#bytesOfOwners += ofOwners
    try {
      return await work((call) => account.calls.run(kind === 'owner' ? () => this.#callsOfOwners.run(call) : call))
    } finally {
      account.bytes -= bytes
      this.#bytesOfOwners -= ofOwners
      if (account.bytes === 0) this.#trees.delete(tree)
    }
  }
}
