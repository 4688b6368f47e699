/** The options that the benchmarks of this folder share, and how they find and await the copies of many pins. */

import { text } from 'node:stream/consumers'
import { pinnedEverywhere } from '../cluster/measures.ts'
import type { Peers } from '../cluster/peers.ts'
import { read } from '../cluster/requests.ts'

export const PEER_COUNT = 4
export const FILE_BYTES = 10_000
export const PATIENCE_MS = 200_000

export interface UploadsInit {
  readonly short: boolean
  readonly runs: number | undefined
  readonly files: number | undefined
  readonly bytes: number | undefined
  readonly atOnce: number | undefined
  readonly copies: number | undefined
  readonly asOwner: boolean
  readonly profileFolder: string | undefined
}

export const queryOf = (copies: number): string => `replication-min=${copies}&replication-max=${copies}`

export async function idsOf({ apis }: Peers): Promise<string[]> {
  return await Promise.all(
    apis.map(async (api) => (JSON.parse(await text(await read(`${api}/id`))) as { id: string }).id)
  )
}

/** Reads the pinset at the first peer, and returns the CIDs that are allocated to each of the given peers. */
export async function allocatedTo({ apis }: Peers, ids: readonly string[]): Promise<string[][]> {
  const lines = (await text(await read(`${apis[0]}/allocations`))).trimEnd().split('\n')
  const pins = lines.map((line) => JSON.parse(line) as { cid: string; allocations: string[] })
  return ids.map((id) => pins.filter(({ allocations }) => allocations.includes(id)).map(({ cid }) => cid))
}

/** Waits until each peer reports `pinned` for the CIDs in its list. */
export async function untilHeld({ apis }: Peers, cidsOfPeers: readonly (readonly string[])[]): Promise<void> {
  await Promise.all(cidsOfPeers.map((cids, at) => pinnedEverywhere([apis[at]!], cids, PATIENCE_MS)))
}
