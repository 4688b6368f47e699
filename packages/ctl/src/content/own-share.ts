/** Looks for the pin behind the link of a share. Only a caller that may see that pin learns the content's CID. */

import { findShare, PinNotFoundError, readLinkId } from '@quorate/client'
import type { Context } from '../context.ts'

/** Returns the CID of the share's pin, or undefined if the share has ended or is somebody else's. */
export async function pinOfShare(id: string, { client, signal }: Context): Promise<string | undefined> {
  if (readLinkId(id) === undefined) return id
  const pin = await findShare(id, {
    search: (query) => client.searchPins(query, { signal }),
    listed: (cid) =>
      client.allocation(cid, { signal }).then(
        ({ pin }) => pin,
        (error: unknown) => (error instanceof PinNotFoundError ? undefined : Promise.reject(error))
      )
  })
  return pin?.cid
}
