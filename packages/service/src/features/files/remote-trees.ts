/**
 * Trees on a client, which sends every operation to a server (`local-trees.ts`). All these calls are safe to repeat.
 */

import { errorCode, errorMessage } from '@quorate/base'
import { mayHaveArrived } from '../../client-role/server-link.ts'
import { RETENTION_IS_OFF, ROLLBACKS_ARE_OFF, TREES_ARE_OFF } from '../../state/feature-levels.ts'
import type { ClientParts } from '../feature.ts'
import { treeMethods as methods } from './calls.ts'
import { unknownOutcome } from './change.ts'
import { Admission, sendChange, type TreeLink } from './link.ts'

export function remoteTrees({ rpc, link, seen, writeTimeoutMs }: ClientParts): TreeLink {
  const admission = new Admission()
  const reading = { ifOff: TREES_ARE_OFF }
  const writing = { ...reading, timeoutMs: writeTimeoutMs, findMs: 2 * writeTimeoutMs }
  return {
    async read(tree, isLinearizable, call) {
      const request = () => ({ tree, isLinearizable, after: seen.index })
      const { record, index } = await link.call('read a tree', methods.read, request, call, reading)
      seen.through(index)
      return record
    },
    list: (call) => link.collect('list the trees', methods.list, { after: seen.index }, call, reading),
    plan: (tree, call) => link.call('choose holders', methods.plan, { tree, after: seen.index }, call, reading),
    async claim(claim, call) {
      const answer = await link.call('keep an upload', methods.claim, { claim, after: seen.index }, call, writing)
      seen.through(answer.index)
      return answer.placement
    },
    async release(tree, cid, call) {
      await link.call('release an upload', methods.release, { tree, cid, after: seen.index }, call, writing)
    },
    async keep(tree, keepMs, call) {
      const policy = { ...writing, ifOff: RETENTION_IS_OFF }
      await link.call('set a retention period', methods.keep, { tree, keepMs, after: seen.index }, call, policy)
    },
    async purged(tree, call) {
      const policy = { ifOff: ROLLBACKS_ARE_OFF }
      return (await link.call('read a tree', methods.purged, { tree, after: seen.index }, call, policy)).purged
    },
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
