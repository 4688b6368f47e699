/**
 * Versions and follows on a client, which sends every operation to a server, and the server's handlers for these calls.
 */

import type { AbortOptions } from '@quorate/base'
import { encodeJson, followCodec, nameVersionsCodec, parseJson, parsePeerId } from '@quorate/client/api'
import type { SeriesParts } from '@quorate/ports'
import { ownerIn } from '@quorate/rules'
import type { CallPolicy } from '../../../client-role/server-link.ts'
import type { RpcRequest, RpcResponse, UnaryMethod } from '../../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../../cluster/rpc/peer-rpc.ts'
import { decodePin, encodePin } from '../../../state/pins/pin-codec.ts'
import type { ServerCalls, ServerParts } from '../../feature.ts'
import { seriesMethods as series } from '../calls.ts'
import type { NameReceiver } from '../own/followed-names.ts'

/** The timeout for a call. It is longer than a name lookup plus a leader election. */
const TIMEOUT_MS = 120_000
/** The timeout for adding an owner's follow. It is long, because the server fetches the content before it answers. */
const FETCH_MS = 3_600_000

const policyOf = (what: string): CallPolicy => ({
  timeoutMs: TIMEOUT_MS,
  ifUnknown: `cannot ${what}: a server runs an older version`
})

export function remoteSeries({ link, seen }: ServerCalls, received: NameReceiver): SeriesParts {
  async function ask<M extends UnaryMethod>(
    what: string,
    method: M,
    request: RpcRequest<M>,
    options: AbortOptions,
    timeoutMs: number = TIMEOUT_MS
  ): Promise<RpcResponse<M>> {
    const answer = await link.call(what, method, request, options, { ...policyOf(what), timeoutMs })
    seen.through((answer as { readonly index: number }).index)
    return answer
  }
  const versionsIn = ({ json }: { json: string }) => nameVersionsCodec.decode(parseJson(json, 'the versions'))
  const pinIn = ({ pin }: { pin: Uint8Array }) => decodePin(pin).pin
  return {
    versions: {
      list: (which, options = {}) => ask('list the versions', series.list, { which }, options).then(versionsIn),
      stage: (which, cid, pin, { by, bytes, keep, parts, ...options } = {}) =>
        ask('pin a version', series.stage, { which, cid, options: pin, by, bytes, keep, parts }, options).then(pinIn),
      async switchTo(which, to, { by, isLimited, ...options } = {}) {
        const answer = await ask('switch a name', series.switchTo, { which, ...to, by, isLimited }, options)
        const versions = versionsIn(answer)
        // Wait for the new record, so that this client's gateway serves the new version as soon as the caller gets the
        // response.
        await received.arrival(parsePeerId(versions.key), answer.revision)
        return versions
      }
    },
    follows: {
      async list(options = {}) {
        const rows = await link.collect('list the follows', series.follows, null, options, policyOf('list the follows'))
        return rows.map((row) => followCodec.decode(parseJson(row, 'a follow')))
      },
      async add(path, pin, { by, ...options } = {}) {
        const timeoutMs = ownerIn(path) === undefined ? TIMEOUT_MS : FETCH_MS
        return pinIn(await ask('follow a name', series.follow, { path, options: pin, by }, options, timeoutMs))
      },
      async end(path, { by, ...options } = {}) {
        await ask('end a follow', series.unfollow, { path, by }, options)
      }
    }
  }
}

/** Registers the server's handlers. They fail with `not-ready` while this server cannot answer yet. */
export function answerSeries(rpc: PeerRpc, local: SeriesParts, { state, checks }: ServerParts): void {
  const { withIndex } = checks
  const ready = (): SeriesParts => checks.ifReady(local)
  rpc.handle(series.list, async ({ which }, { signal }) =>
    withIndex({ json: encodeJson(nameVersionsCodec.encode(await ready().versions.list(which, { signal }))) })
  )
  rpc.handle(series.stage, async ({ which, cid, options, ...more }, { signal }) =>
    withIndex({ pin: encodePin(await ready().versions.stage(which, cid, options, { ...more, signal })) })
  )
  rpc.handle(series.switchTo, async ({ which, by, isLimited, ...to }, { signal }) => {
    const versions = await ready().versions.switchTo(which, to, { signal, by, isLimited })
    const revision = state.names().get(parsePeerId(versions.key))?.revision ?? 0
    return withIndex({ json: encodeJson(nameVersionsCodec.encode(versions)), revision })
  })
  rpc.handleStream(series.follows, async function* (_request, { signal }) {
    for (const follow of await ready().follows.list({ signal })) yield encodeJson(followCodec.encode(follow))
  })
  rpc.handle(series.follow, async ({ path, options, by }, { signal }) =>
    withIndex({ pin: encodePin(await ready().follows.add(path, options, { signal, by })) })
  )
  rpc.handle(series.unfollow, async ({ path, by }, { signal }) => {
    await ready().follows.end(path, { signal, by })
    return withIndex({})
  })
}
