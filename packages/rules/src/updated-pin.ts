/** Finds the pin from which an update starts. All APIs that update or replace a pin use it. */

import { errorCode } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'
import type { ClusterPeer, RemovalOptions } from '@quorate/ports'

/** The claimants that keep the content of a pin after it has left the lists. */
const KEEPERS: ReadonlySet<string> = new Set(['superseded', 'owner-superseded', 'trash'])

/**
 * Runs an update that starts from the pin of `old`. An earlier update may have replaced that pin by content that never
 * arrived. So a pin whose content is still kept is restored first, and is removed again if the update fails.
 *
 * @param update - gets undefined if `old` is neither pinned nor kept
 */
export async function updatingPin<T>(
  { pins, trash }: Pick<ClusterPeer, 'pins' | 'trash'>,
  old: CidString,
  call: RemovalOptions,
  update: (pin: Pin | undefined) => Promise<T>
): Promise<T> {
  const find = (): Promise<Pin | undefined> =>
    pins.allocation(old, 'default', call).then(
      ({ pin }) => pin,
      (error: unknown) => (errorCode(error) === 'pin-not-found' ? undefined : Promise.reject(error))
    )
  const listed = await find()
  const holders = (await pins.claims(old, call)).claims.map(({ holder }) => holder)
  // A pin that the operators have replaced is still listed if an owner or a tree has the same content.
  const isOnlyKept =
    listed === undefined
      ? holders.some((holder) => KEEPERS.has(holder))
      : holders.includes('superseded') &&
        holders.every((holder) => /^(?:owner|tree)/.test(holder) || KEEPERS.has(holder))
  if (!isOnlyKept) return await update(listed)
  const [restored] = (await Array.fromAsync(trash.restore({ cids: [old] }, call))).flat()
  try {
    return await update(await find())
  } catch (error) {
    if (restored?.error === '') await pins.unpin(old, call).catch(() => undefined)
    throw error
  }
}
