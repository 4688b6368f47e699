/**
 * Trees on a client, which sends every operation to a server (`local-trees.ts`). All these calls are safe to repeat.
 */

import { errorCode, errorMessage } from '@quorate/base'
import { relay } from '../../client-role/relay.ts'
import { mayHaveArrived } from '../../client-role/server-link.ts'
import type { ServerCalls } from '../feature.ts'
import { treeReads, treeWrites } from './calls.ts'
import { unknownOutcome } from './change.ts'
import { Admission, sendChange, type TreeLink } from './link.ts'

export function remoteTrees(client: ServerCalls): TreeLink {
  const { rpc, link, seen, writeTimeoutMs } = client
  const admission = new Admission()
  const writing = { timeoutMs: writeTimeoutMs, findMs: 2 * writeTimeoutMs }
  return {
    ...relay(treeReads, client),
    ...relay(treeWrites, client, writing),
    change: (request, call) =>
      admission.run(request, async (inTurn) => {
        let isRepeat = false
        const attempt = async (server: string, signal: AbortSignal) => {
          try {
            return await sendChange(rpc, server, { ...request, isRepeat, isForwarded: false }, signal)
          } catch (error) {
            // A server answers `rate-limited` before it has passed the change on.
            isRepeat ||= mayHaveArrived(error) && errorCode(error) !== 'rate-limited'
            throw error
          }
        }
        try {
          const { verdict, index } = await inTurn(() => link.ask('change a tree', { ...call, ...writing }, attempt))
          seen.through(index)
          return verdict
        } catch (error) {
          throw isRepeat && call.signal?.aborted !== true ? unknownOutcome(errorMessage(error), error) : error
        }
      })
  }
}
