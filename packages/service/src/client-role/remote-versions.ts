/** The versions of names and the follows on a client, which asks a server, and the server's side of these calls. */

import type { AbortOptions } from '@quorate/base'
import { ApiError, encodeJson, followCodec, nameVersionsCodec, parseJson, parsePeerId } from '@quorate/client/api'
import type { SeriesParts } from '../ports.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import { decodePin, encodePin } from '../state/pin-codec.ts'
import type { NameReceiver } from './followed-names.ts'
import type { RemotePinsComponents } from './remote-pins.ts'

/** Longer than the lookup of a name and an election. */
const TIMEOUT_MS = 120_000

const { series } = rpcMethods

export interface RemoteSeriesComponents extends Pick<RemotePinsComponents, 'rpc' | 'link' | 'seen'> {
  readonly received: Pick<NameReceiver, 'arrival'>
}

export function remoteSeries({ rpc, link, seen, received }: RemoteSeriesComponents): SeriesParts {
  async function ask<T extends { index: number }>(
    what: string,
    options: AbortOptions,
    call: (server: string, options: { signal: AbortSignal; timeoutMs: number }) => Promise<T>
  ): Promise<T> {
    const answer = await link.ask(what, options, (server, signal) =>
      call(server, { signal, timeoutMs: TIMEOUT_MS }).catch((cause: unknown) => {
        if ((cause as { code?: unknown }).code !== 'unknown-method') throw cause
        throw new ApiError('not-ready', `cannot ${what}: a server runs an older version`, { cause })
      })
    )
    seen.through(answer.index)
    return answer
  }
  const versionsIn = ({ json }: { json: string }) => nameVersionsCodec.decode(parseJson(json, 'the versions'))
  const pinIn = ({ pin }: { pin: Uint8Array }) => decodePin(pin).pin
  return {
    versions: {
      list: (which, options = {}) =>
        ask('list the versions', options, (server, call) => rpc.call(server, series.list, { which }, call)).then(
          versionsIn
        ),
      stage: (which, cid, pin, { by, ...options } = {}) =>
        ask('pin a version', options, (server, call) =>
          rpc.call(server, series.stage, { which, cid, options: pin, by }, call)
        ).then(pinIn),
      async switchTo(which, to, { by, ...options } = {}) {
        const answer = await ask('switch a name', options, (server, call) =>
          rpc.call(server, series.switchTo, { which, ...to, by }, call)
        )
        const versions = versionsIn(answer)
        // The gateway of this client must serve the new version when the caller gets the answer.
        await received.arrival(parsePeerId(versions.key), answer.revision)
        return versions
      }
    },
    follows: {
      async list(options = {}) {
        const { rows } = await ask('list the follows', options, async (server, call) => ({
          rows: await Array.fromAsync(rpc.stream(server, series.follows, null, call)),
          index: 0
        }))
        return rows.map((row) => followCodec.decode(parseJson(row, 'a follow')))
      },
      add: (path, pin, { by, ...options } = {}) =>
        ask('follow a name', options, (server, call) =>
          rpc.call(server, series.follow, { path, options: pin, by }, call)
        ).then(pinIn),
      async end(path, { by, ...options } = {}) {
        await ask('end a follow', options, (server, call) => rpc.call(server, series.unfollow, { path, by }, call))
      }
    }
  }
}

export interface AnsweringServer {
  readonly appliedIndex: () => number
  /** Of a name; 0 if it does not exist. */
  readonly revisionOf: (id: string) => number
  /** Why this server cannot answer yet. */
  readonly notReady: () => string | undefined
}

export function answerSeries(
  rpc: PeerRpc,
  local: SeriesParts,
  { appliedIndex, revisionOf, notReady }: AnsweringServer
): void {
  const ready = (): SeriesParts => {
    const reason = notReady()
    if (reason !== undefined) throw new ApiError('not-ready', reason)
    return local
  }
  const withIndex = <T extends object>(answer: T) => ({ ...answer, index: appliedIndex() })
  rpc.handle(series.list, async ({ which }, { signal }) =>
    withIndex({ json: encodeJson(nameVersionsCodec.encode(await ready().versions.list(which, { signal }))) })
  )
  rpc.handle(series.stage, async ({ which, cid, options, by }, { signal }) =>
    withIndex({ pin: encodePin(await ready().versions.stage(which, cid, options, { signal, by })) })
  )
  rpc.handle(series.switchTo, async ({ which, by, ...to }, { signal }) => {
    const versions = await ready().versions.switchTo(which, to, { signal, by })
    return withIndex({
      json: encodeJson(nameVersionsCodec.encode(versions)),
      revision: revisionOf(parsePeerId(versions.key))
    })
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
