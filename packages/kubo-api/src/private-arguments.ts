/**
 * Finds the requests that must not be forwarded to Kubo because they name private content. Kubo would ask the public
 * network for those CIDs (decision 0108). Used by `ipfs-proxy.ts`.
 */

import type { IncomingMessage } from 'node:http'
import { orUndefined } from '@quorate/base'
import { unescapeName } from '@quorate/base/byte-names'
import { ApiError, type CidString, parseCid } from '@quorate/client/api'
import { codeOf, pathOf } from '@quorate/http'
import type { Pins } from '@quorate/ports'
import { isAboutContent } from './kubo-content.ts'
import { argumentsOf } from './read-call.ts'
import { withoutScheme } from './reading.ts'

/** Matches the further commands with which Kubo sends a CID to other nodes. */
const SENDS_CID = /^\/api\/v0\/(?:files\/cp|(?:routing|dht)\/(?:findprovs|provide)|provide\/once)(?:\/|$)/

/** Returns the first CID of a request that is private, or of which no server can say that it is not. */
export async function privateArgument(
  pins: Pick<Pins, 'mayReveal'> | undefined,
  request: IncomingMessage,
  signal: AbortSignal
): Promise<CidString | undefined> {
  const path = unescapeName(pathOf(request))
  if (pins === undefined || !(isAboutContent(request) || SENDS_CID.test(path))) return undefined
  const roots = argumentsOf(request).args.map((arg) => /^(?:\/ip(?:fs|ld)\/)?([^/]*)/.exec(withoutScheme(arg))![1]!)
  // Kubo also takes the first argument from the end of the path.
  for (const text of new Set([...roots, ...(path.startsWith('/ipns/') ? [] : path.split('/'))])) {
    const cid = orUndefined(() => parseCid(text))
    if (cid === undefined) continue
    try {
      if (!(await pins.mayReveal(cid, { signal }))) return cid
    } catch (error) {
      signal.throwIfAborted()
      // A storing member may not ask.
      if (codeOf(error) !== 'forbidden') return cid
    }
  }
  return undefined
}

export const notForKubo = (cid: CidString): ApiError =>
  new ApiError(
    'forbidden',
    `${cid} may be private, and Kubo would send it to strangers. Use a peer with the embedded IPFS node, or publish it with quorate-ctl pin add --public. An admin can make a tree public with \`files public on\``
  )
