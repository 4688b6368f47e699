/**
 * Versions and follows on a client, which sends every operation to a server, and the server's handlers for these calls.
 */

import { encodeJson, nameVersionsCodec, parseJson, parsePeerId } from '@quorate/client/api'
import type { SeriesParts, VersionStore } from '@quorate/ports'
import { ownerIn } from '@quorate/rules'
import { answer, relay } from '../../../client-role/relay.ts'
import type { ServerCalls, ServerParts } from '../../feature.ts'
import { followCalls, versionCalls } from '../calls.ts'
import type { NameReceiver } from '../own/followed-names.ts'

/** The timeout for a call. It is longer than a name lookup plus a leader election. */
const TIMEOUT_MS = 120_000
/** The timeout for adding an owner's follow. It is long, because the server fetches the content before it answers. */
const FETCH_MS = 3_600_000

export function remoteSeries(client: ServerCalls, received: NameReceiver): SeriesParts {
  const policy = { timeoutMs: TIMEOUT_MS }
  const store = relay(versionCalls, client, policy)
  const follows = relay(followCalls, client, policy)
  const ofOwner = relay(followCalls, client, { ...policy, timeoutMs: FETCH_MS })
  return {
    versions: {
      ...store,
      async switchTo(...args) {
        const { json, revision } = await store.switchTo(...args)
        const versions = nameVersionsCodec.decode(parseJson(json, 'the versions'))
        // Wait for the new record, so that this client's gateway serves the new version as soon as the caller gets the
        // response.
        await received.arrival(parsePeerId(versions.key), revision)
        return versions
      }
    },
    follows: {
      ...follows,
      add: (path, ...rest) => (ownerIn(path) === undefined ? follows : ofOwner).add(path, ...rest)
    }
  }
}

export function answerSeries({ versions, follows }: SeriesParts, server: Pick<ServerParts, 'state' | 'checks'>): void {
  async function switchTo(...args: Parameters<VersionStore['switchTo']>) {
    const switched = await versions.switchTo(...args)
    const revision = server.state.names().get(parsePeerId(switched.key))?.revision ?? 0
    return { json: encodeJson(nameVersionsCodec.encode(switched)), revision }
  }
  const [list, stage] = [versions.list.bind(versions), versions.stage.bind(versions)]
  answer(versionCalls, { list, stage, switchTo }, server.checks)
  answer(followCalls, follows, server.checks)
}
