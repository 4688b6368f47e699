/** Reads a cluster for a backup, through the HTTP API of one of its peers. */

import { freeBytes } from '@quorate/base'
import {
  ApiError,
  backupLimits,
  isDenialsLine,
  linesOfDenials,
  type QuorateClient,
  TransportError
} from '@quorate/client'
import { inlineBytes } from '@quorate/ipfs/blocks'
import type { CID } from 'multiformats/cid'
import type { BackupSource } from '../ports.ts'
import { ClusterCalls, isUnknownCall, readDenials } from './calls.ts'

type Answer = { readonly cid: CID; readonly bytes: Uint8Array | undefined }

const keyOf = (cid: Uint8Array): string => Buffer.from(cid).toString('latin1')

/** @param client - without a time limit, because the streams may be long. It needs the role `read`, and `admin` for extras */
export function clusterSource(client: QuorateClient): BackupSource {
  const calls = new ClusterCalls()

  /** After a failure, this asks again for the blocks that have not arrived. */
  async function* read(wanted: Map<string, CID>, signal: AbortSignal): AsyncGenerator<readonly Answer[]> {
    async function* request(): AsyncGenerator<readonly Answer[]> {
      const cids = [...wanted.values()].map(({ bytes }) => bytes)
      for await (const frames of client.backup.blocks(cids, { signal, onUnused: freeBytes })) {
        const answers = frames.flatMap(({ cid: binary, bytes }) => {
          const key = keyOf(binary)
          const cid = wanted.get(key)
          wanted.delete(key)
          return cid === undefined ? [] : [{ cid, bytes }]
        })
        if (answers.length > 0) yield answers
      }
      if (wanted.size > 0) throw new TransportError('broken-off', `the answer of the peer lacks ${wanted.size} blocks`)
    }
    while (wanted.size > 0) {
      const { pages, first } = await calls.repeated(async () => {
        const pages = request()
        return { pages, first: await pages.next() }
      }, signal)
      try {
        if (first.done !== true) yield first.value
        yield* pages
      } catch (error) {
        if (!calls.isTemporary(error)) throw error
      } finally {
        await pages.return(undefined)
      }
    }
  }

  return {
    async pinset(signal) {
      const { close, ...pinset } = await calls.repeated(() => client.backup.pinset({ signal }), signal)
      return { ...pinset, [Symbol.asyncDispose]: close }
    },
    async *blocks(cids, signal) {
      for (let from = 0; from < cids.length; from += backupLimits.cids) {
        const wanted = new Map<string, CID>()
        for (const cid of cids.slice(from, from + backupLimits.cids)) {
          const bytes = inlineBytes(cid)
          if (bytes === undefined) wanted.set(keyOf(cid.bytes), cid)
          else yield { cid, bytes }
        }
        for await (const answers of read(wanted, signal)) yield* answers
      }
    },
    extra: (kind, signal) => calls.repeated(() => client.backup.extra(kind, { signal }), signal),
    async series(signal) {
      const lines = await calls
        .repeated(() => Array.fromAsync(client.backup.series({ signal })), signal)
        .catch((error: unknown) => (isUnknownCall(error) ? [] : Promise.reject(error)))
      // These lines lack the reasons, which only an admin can read.
      const denials = lines.some(isDenialsLine) && (await calls.repeated(() => readDenials(client, signal), signal))
      return denials ? [...lines.filter((line) => !isDenialsLine(line)), ...linesOfDenials(denials)] : lines
    },
    owners: (signal) =>
      calls
        .repeated(() => Array.fromAsync(client.backup.owners({ signal })), signal)
        .catch((error: unknown) => (isUnknownCall(error) ? [] : Promise.reject(error))),
    nameCount: (signal) =>
      calls.repeated(async () => {
        try {
          return (await client.names.list({ signal })).length
        } catch (error) {
          // An older peer has no such route, and an older server refuses the call of a newer client. Neither may cost a backup.
          if (error instanceof ApiError && error.code !== 'rate-limited') return 0
          throw error
        }
      }, signal)
  }
}
