/** The operations of the API through which a backup reads and restores the cluster. */

import { threadTurns } from '@quorate/base'
import {
  ApiError,
  type BackupExtra,
  type CidString,
  encodeLine,
  type PeerIdString,
  type Pin,
  pinCodec,
  type RestoredPin,
  type RestoreQuery
} from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { CID } from 'multiformats/cid'
import { isExpired } from '../../pins/requests/local-pins.ts'
import { type ChainComponents, chainOf } from '../../pins/status/shard-chain.ts'
import type { BackupApi } from '../../ports.ts'
import { decodePin } from '../../state/pin-codec.ts'
import { ClusterBlocks, type ClusterBlocksComponents } from './cluster-blocks.ts'
import { Extras, type ExtrasComponents } from './extras.ts'
import { ManyCopies, type ManyCopiesComponents } from './many-copies.ts'
import { type RestorePinsComponents, type RestoreRequest, restorePins } from './restore-pins.ts'

/** The requests that may run at a time, because each holds megabytes. Documented in `docs/reference/http-api.md`. */
const LIMITS = { 'requests for blocks': 16, restores: 8 } as const

export type BackupOperationsComponents = ClusterBlocksComponents &
  ChainComponents &
  ExtrasComponents &
  ManyCopiesComponents &
  Omit<RestorePinsComponents, 'manyCopies' | 'self'> & {
    readonly connector: IpfsConnector
    /** @throws {ApiError} `read-only` if this peer must not change the cluster */
    readonly refuseFollower: () => void
  }

export class BackupOperations implements BackupApi {
  readonly #parts: BackupOperationsComponents & RestorePinsComponents
  readonly #blocks: ClusterBlocks
  readonly #extras: Extras
  readonly #running = { 'requests for blocks': 0, restores: 0 }

  constructor(components: BackupOperationsComponents, self: PeerIdString) {
    this.#parts = { ...components, self, manyCopies: new ManyCopies(components, self) }
    this.#blocks = new ClusterBlocks(components, self)
    this.#extras = new Extras(components, self)
  }

  async pinset(signal: AbortSignal): ReturnType<BackupApi['pinset']> {
    const { records, ...rest } = await this.#parts.backupState.pinset(signal)
    async function* lines(): AsyncGenerator<readonly string[]> {
      for await (const page of threadTurns.pace(records()))
        yield page.map((record) => encodeLine(pinCodec, decodePin(record).pin).slice(0, -1))
    }
    return { ...rest, lines }
  }

  async *blocks(cids: readonly CID[], signal: AbortSignal): ReturnType<BackupApi['blocks']> {
    // It may not ask the others, so it would report their blocks as missing.
    if (this.#parts.members.list().some(({ id, storing }) => id === this.#parts.self && storing !== undefined))
      throw new ApiError('forbidden', 'this member only stores, and cannot read the whole cluster. Ask another member')
    using _slot = this.#begin('requests for blocks')
    yield* this.#blocks.read(cids, signal)
  }

  extra(kind: BackupExtra, signal: AbortSignal): Promise<unknown> {
    return this.#extras[kind](signal)
  }

  async stored(cids: readonly CidString[], signal: AbortSignal): Promise<readonly boolean[]> {
    const { backupState, manyCopies } = this.#parts
    const pins = (await backupState.pins(cids, signal)).map((pin) => (pin && !isExpired(pin) ? pin : undefined))
    const held = pins.filter((pin): pin is Pin => pin !== undefined && pin.type !== 'meta-pin')
    const exist = (await manyCopies.exist(held, signal)).values()
    const stored: boolean[] = []
    for (const pin of pins) {
      // Its shards are pins, for which the caller asks too.
      if (pin?.type === 'meta-pin') stored.push((await chainOf(pin, this.#parts, { signal })).gap === undefined)
      else stored.push(pin !== undefined && exist.next().value === true)
    }
    return stored
  }

  async restore(
    read: () => Promise<RestoreRequest>,
    query: RestoreQuery,
    signal: AbortSignal
  ): Promise<readonly RestoredPin[]> {
    this.#parts.refuseFollower()
    using _slot = this.#begin('restores')
    return await restorePins(this.#parts, await read(), query, signal)
  }

  async restoreExtra(kind: BackupExtra, value: unknown, signal: AbortSignal): Promise<readonly string[]> {
    this.#parts.refuseFollower()
    return await this.#extras[kind === 'tokens' ? 'restoreTokens' : 'restoreServices'](value, signal)
  }

  series(signal: AbortSignal): AsyncIterable<string> {
    return this.#parts.backupState.series(signal)
  }

  async restoreSeries(json: string, isPartial: boolean, signal: AbortSignal): Promise<readonly string[]> {
    this.#parts.refuseFollower()
    return await this.#parts.backupState.restoreSeries(json, isPartial, signal)
  }

  #begin(kind: keyof typeof LIMITS): Disposable {
    if (this.#running[kind] >= LIMITS[kind])
      throw new ApiError('too-many-streams', `this peer is busy with ${LIMITS[kind]} ${kind}. Try again later`)
    this.#running[kind]++
    return { [Symbol.dispose]: () => void this.#running[kind]-- }
  }
}
