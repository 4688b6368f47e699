/** Finds the CID at the end of a content path. The IPFS node is asked only if the path is more than a CID. */

import type { AbortOptions } from '@quorate/base'
import { type CidString, parseContentPath } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'

export async function resolvePath(
  connector: Pick<IpfsConnector, 'resolve'>,
  path: string,
  call: AbortOptions
): Promise<CidString> {
  const { namespace, root, segments } = parseContentPath(path)
  return namespace !== 'ipns' && segments.length === 0 ? root : await connector.resolve(path, call)
}
