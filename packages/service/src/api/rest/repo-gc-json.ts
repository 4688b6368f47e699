/**
 * Streams the result of a garbage collection as JSON, in the format of `globalRepoGcCodec`. The result is written while
 * the peers are still collecting, because it may list millions of deleted blocks.
 */

import { encodeJson } from '@quorate/client/api'
import type { RepoGcResult } from '@quorate/ports'

/**
 * @param maxKeys - the maximum number of deleted blocks to list, for all peers together. Further blocks are only
 *   counted, in `omitted_keys`
 */
export async function* repoGcJson(
  parts: AsyncIterable<RepoGcResult>,
  maxKeys = Number.POSITIVE_INFINITY
): AsyncGenerator<Uint8Array> {
  let left = maxKeys
  let text = '{"peer_map":{'
  let open: { readonly peer: string; hasKeys: boolean; omitted: number; error: string } | undefined
  const ending = (): string => {
    if (open === undefined) return ''
    const omitted = open.omitted === 0 ? '' : `,"omitted_keys":${open.omitted}`
    return `]${omitted}${open.error === '' ? '' : `,"error":${encodeJson(open.error)}`}}`
  }
  for await (const { peer, peername, keys, error } of parts) {
    if (open?.peer !== peer) {
      const id = encodeJson(peer)
      text += `${open === undefined ? '' : `${ending()},`}${id}:{"peer":${id},"peername":${encodeJson(peername)},"keys":[`
      open = { peer, hasKeys: false, omitted: 0, error }
    }
    const listed = keys.slice(0, left)
    for (const key of listed) {
      text += `${open.hasKeys ? ',' : ''}${encodeJson({ key })}`
      open.hasKeys = true
    }
    left -= listed.length
    open.omitted += keys.length - listed.length
    open.error = error
    if (text !== '') yield Buffer.from(text)
    text = ''
  }
  yield Buffer.from(`${text}${ending()}}}\n`)
}
