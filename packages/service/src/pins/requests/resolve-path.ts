/**
 * Resolves a content path to a CID. The IPFS node is asked only if the path is an IPNS path or has segments after the
 * root CID.
 */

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
