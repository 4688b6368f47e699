/**
 * Resolves a path on behalf of an owner. The IPFS node stores the folders that it fetches along the path, although
 * nobody claims them. So these blocks are charged to the owner as waste, which is rate-limited (see `room.ts`).
 */

import type { AbortOptions } from '@quorate/base'
import { type CidString, parseContentPath } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { localBlock, resolvePath } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import type { Room, Rooms } from './room.ts'

export async function resolveCounting(
  { connector, rooms }: { readonly connector: IpfsConnector; readonly rooms: Rooms },
  owner: string,
  path: string,
  { signal = new AbortController().signal }: AbortOptions
): Promise<CidString> {
  const { namespace, root, segments } = parseContentPath(path)
  if (segments.length === 0 || connector.embedded === undefined) return await connector.resolve(path, { signal })
  const first = namespace === 'ipns' ? await connector.resolve(`/ipns/${root}`, { signal }) : root
  const along = { namespace, root, segments }
  using opened = new DisposableStack()
  let room: Room | undefined
  let isFetching = false
  const read = async (cid: CID): Promise<Uint8Array> => {
    const stored = await localBlock(connector, String(cid), { signal, along })
    if (stored !== undefined) return stored
    isFetching = true
    room ??= opened.use(await rooms.open(owner, { signal }))
    const bytes = await connector.getBlock(String(cid), { signal, along })
    room.waste(bytes.length)
    isFetching = false
    return bytes
  }
  // Report only a failed fetch here. For a wrong or denied path, the IPFS node below gives the proper error.
  await resolvePath([first, ...segments].join('/'), read, signal).catch((error: unknown) => {
    if (isFetching) throw error
  })
  return await connector.resolve(path, { signal })
}
