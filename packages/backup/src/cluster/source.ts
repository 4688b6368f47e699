/** Reads the pins and the content of a cluster for a backup, through the HTTP API of one of its peers. */

import { freeBytes, slicesOf } from '@quorate/base'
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
import { ClusterCalls, readDenials } from './calls.ts'

type Answer = { readonly cid: CID; readonly bytes: Uint8Array | undefined }

const keyOf = (cid: Uint8Array): string => Buffer.from(cid).toString('latin1')

/**
 * Creates the source from which a backup reads the cluster.
 *
 * @param client - an API client with the role `read`, or `admin` to get the names, services and tokens. It must
 *   have no timeout, because streamed responses can take a long time
 */
export function clusterSource(client: QuorateClient): BackupSource {
  const calls = new ClusterCalls()

  /** Fetches the wanted blocks. After a temporary failure, it requests only the blocks that have not arrived yet. */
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
      for (const batch of slicesOf(cids, backupLimits.cids)) {
        const wanted = new Map<string, CID>()
        for (const cid of batch) {
          const bytes = inlineBytes(cid)
          if (bytes === undefined) wanted.set(keyOf(cid.bytes), cid)
          else yield { cid, bytes }
        }
        for await (const answers of read(wanted, signal)) yield* answers
      }
    },
    extra: (kind, signal) => calls.repeated(() => client.backup.extra(kind, { signal }), signal),
    async series(signal) {
      const lines = await calls.repeated(() => Array.fromAsync(client.backup.series({ signal })), signal)
      // The lines about denied content omit the reason for each denial, because only an admin may read it. Replace them
      // with the full list if this caller is allowed to read that.
      const denials = lines.some(isDenialsLine) && (await calls.repeated(() => readDenials(client, signal), signal))
      return denials ? [...lines.filter((line) => !isDenialsLine(line)), ...linesOfDenials(denials)] : lines
    },
    owners: (signal) => calls.repeated(() => Array.fromAsync(client.backup.owners({ signal })), signal),
    serviceCount: (signal) =>
      calls
        .repeated(() => client.backup.serviceCount({ signal }), signal)
        .catch((error: unknown) => {
          // For 0.26.0: it lacks the route, so the backup can only warn that it may lack services.
          if (error instanceof ApiError && error.status === 404) return 0
          throw error
        }),
    // A wrong count of zero would let prune remove the last backup that has the keys, so no error is ignored.
    nameCount: async (signal) => (await calls.repeated(() => client.names.list({ signal }), signal)).length
  }
}
