/** The shape of an operation, and the options that several of them have. */

import type { PinOptions } from '@quorate/client'
import { GOLD } from '../mirror.ts'
import { ALL, type Claim, type Entry, type Privacy, ROOT } from '../model.ts'
import type { Args } from '../script.ts'
import type { World } from '../world.ts'

export interface Operation {
  /** The values that each argument is drawn from. It may be left out, as every option may. `ITEM` stands for the items of the sequence. */
  readonly args?: Readonly<Record<string, readonly string[]>>
  /** The same for options, which only some sequences use. */
  readonly options?: Readonly<Record<string, readonly string[]>>
  /** The values of the option `dav`, which sends the step over WebDAV. */
  readonly dav?: readonly string[]
  /** Whether it reads or changes claims, so that its result depends on whether an expiry comes first. */
  readonly usesClaims?: boolean
  /** Whether it takes seconds, so that a sequence has only a few of it, and none while there is no content. */
  readonly isSlow?: boolean
  /** Runs it on the cluster, and changes the model. @returns false if it does not apply, and has done nothing */
  run(world: World, args: Args): Promise<boolean>
}

export type Operations = Readonly<Record<string, Operation>>

export const ITEM: readonly string[] = []
export const PEER = ['1', '2', '3']
export const FLAG = ['yes']

/** Collections run beside the step. The number is the head start of the first one in milliseconds, and `long` makes that one take long. */
export const UNDER_GC = { 'under-gc': ['0', '10', 'long', 'long'] }
/** The content store of this peer has no room during the step. */
export const FULL = { full: ['all', 'all', '1', '1', '2'] }
/** Small writes to the operators' tree go on throughout the step, which must end all the same. */
export const WRITER = { writer: FLAG }
export const COPIES = { copies: ['1', '1', '1', '2', '2', '1-2', '2-3'], on: PEER }
/** The flags `--private` and `--public`. */
export const PRIVACY = { as: ['private', 'private', 'public'] }
export const PIN_OPTIONS = {
  ...COPIES,
  expire: ['soon', 'soon', 'late'],
  gold: FLAG,
  protect: FLAG,
  mark: ['shard-of', 'managed-by-quorate', 'car-parts-until', 'mirrored-from', 'name']
}

/** The options of a request, and the claim that they make. The privacy of a pin by CID needs `privacyOfPin`. */
export function pinOptions(world: World, args: Args): { options: Partial<PinOptions>; claim: Claim } {
  const { cluster, entries } = world
  const [min = -1, max = min] = args.copies?.split('-').map(Number) ?? []
  // There is time for a few more steps. The pinset has whole seconds.
  world.soonMs = 1000 * Math.round((Date.now() + 2000 + 5 * cluster.stepMs) / 1000)
  const expireAtMs = args.expire && world.soonMs + (args.expire === 'soon' ? 0 : 3_600_000)
  const { cid } = entries[0]!.item
  const marks: Record<string, string> = { 'shard-of': cid, 'car-parts-until': '2020-01-01T00:00:00Z' }
  const options: Partial<PinOptions> = {
    ...(args.copies && { replicationFactorMin: min, replicationFactorMax: max }),
    ...(args.on && { userAllocations: [cluster.peer(args.on).daemon.id] }),
    ...(args.direct && { mode: 'direct' }),
    ...(expireAtMs && { expireAtMs }),
    ...(args.protect && { protected: true }),
    ...(args.as && { private: args.as === 'private' }),
    ...(args.gold && { name: GOLD }),
    ...(args.mark && { name: `part of ${cid}`, metadata: { [args.mark]: marks[args.mark] ?? 'true' } })
  }
  const claim: Claim = {
    extent: args.direct ? ROOT : ALL,
    copies: min < 0 ? Infinity : min,
    expiresAtMs: expireAtMs || Infinity,
    isProtected: args.protect !== undefined,
    privacy: (args.as ?? 'public') as Privacy
  }
  return { options, claim }
}

/** Whether too few peers may be available for a claim, or for the pin that it is merged into. */
export function lacksPeers({ cluster }: World, entry: Entry, claim: Claim): boolean {
  const counts = [claim, ...entry.claims.values()].map(({ copies }) => (copies === Infinity ? 1 : copies))
  return !cluster.isWhole || Math.max(...counts) > cluster.takers.length
}

/** Like `Promise.all`, but it leaves no request running when one of them fails. */
export async function allEnded<T>(requests: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(requests)
  return await Promise.all(requests)
}
