/** Restores into a cluster, through the HTTP API of one of its peers. */

import { orUndefined } from '@quorate/base'
import {
  ApiError,
  type BlockFrame,
  backupLimits,
  cidToBytes,
  type QuorateClient,
  TransportError
} from '@quorate/client'
import { inlineBytes } from '@quorate/ipfs/blocks'
import type { Block, RestoreDestination } from '../ports.ts'
import { ClusterCalls, isUnknownCall } from './calls.ts'

/** @param client - without a time limit, because the streams may be long. It needs the role `admin` */
export function clusterDestination(client: QuorateClient): RestoreDestination {
  const calls = new ClusterCalls()
  return {
    // A peer that refuses a request may close the connection before its answer is read.
    mayBeDamage: (error) =>
      error instanceof ApiError ? error.code === 'bad-request' : error instanceof TransportError,
    async has(lines, signal) {
      const answers: boolean[] = []
      for (let from = 0; from < lines.length; from += backupLimits.cids) {
        const cids = lines.slice(from, from + backupLimits.cids).map(cidOf)
        const readable = cids.filter((cid) => cid !== undefined)
        const stored = (await calls.repeated(() => client.backup.stored(readable, { signal }), signal)).values()
        answers.push(...cids.map((cid) => cid !== undefined && stored.next().value === true))
      }
      return answers
    },
    async restore(lines, blocks, signal, { allowIncomplete = false, onNote, onUnused } = {}) {
      const options = { signal, allowIncomplete, onUnused }
      const pins = await calls.once(() => client.backup.restore(lines, framesOf(blocks), options))
      return pins.map(({ outcome, note }) => {
        if (outcome === 'refused') return { refused: note }
        if (note !== '') onNote?.(note)
        return outcome
      })
    },
    async restoreSeries(series, isPartial, signal) {
      const notes = new Set<string>()
      for (const value of series) {
        const restored = calls.repeated(() => client.backup.restoreSeries(value, { isPartial, signal }), signal)
        try {
          for (const note of await restored) notes.add(note)
        } catch (error) {
          if (!isUnknownCall(error)) throw error
          notes.add(`versions or follows stay ordinary pins: ${error.message}`)
        }
      }
      return [...notes]
    },
    restoreExtra: (kind, value, signal) =>
      calls.repeated(() => client.backup.restoreExtra(kind, value, { signal }), signal)
  }
}

/** Undefined if the line cannot be read. The peer says why when it gets the line. */
function cidOf(line: string): Uint8Array | undefined {
  return orUndefined(() => cidToBytes((JSON.parse(line) as { cid: string }).cid))
}

async function* framesOf(blocks: AsyncIterable<Block>): AsyncGenerator<BlockFrame> {
  for await (const { cid, bytes } of blocks) if (inlineBytes(cid) === undefined) yield { cid: cid.bytes, bytes }
}
