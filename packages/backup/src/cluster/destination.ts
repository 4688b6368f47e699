/** Restores a backup into a cluster through the HTTP API of one of its peers. */

import { orUndefined, slicesOf } from '@quorate/base'
import {
  ApiError,
  type BlockFrame,
  backupLimits,
  cidToBytes,
  type QuorateClient,
  routes,
  TransportError
} from '@quorate/client'
import { inlineBytes } from '@quorate/ipfs/blocks'
import { isRefusal } from '../errors.ts'
import { countLacking, itemsOf } from '../format/extras.ts'
import type { Block, RestoreDestination } from '../ports.ts'
import { ClusterCalls, readDenials } from './calls.ts'

/**
 * Creates the destination through which a restore writes to the cluster.
 *
 * @param client - an API client with the role `admin`. It must have no timeout, because streamed requests can take a
 *   long time
 */
export function clusterDestination(client: QuorateClient): RestoreDestination {
  const calls = new ClusterCalls()
  return {
    // A transport error may also indicate a damaged block: a peer that rejects a request may close the connection
    // before its response has been read.
    mayBeDamage: (error) =>
      error instanceof ApiError ? error.code === 'bad-request' : error instanceof TransportError,
    preparePrivacy: (signal) =>
      calls
        .repeated(() => client.backup.preparePrivacy({ signal }), signal)
        .catch(unlessRouteExists('the peer runs a release without private pins')),
    publish: (pins, signal) =>
      calls.repeated(() => client.backup.publish(pins, { signal }), signal).catch(unlessRouteExists(0)),
    async has(lines, signal) {
      const answers: boolean[] = []
      for (const batch of slicesOf(lines, backupLimits.cids)) {
        const pins = batch.map(pinOf)
        const readable = pins.filter((pin) => pin !== undefined)
        const [cids, owners] = [readable.map(({ cid }) => cid), readable.map(({ owner }) => owner)]
        const stored = (await calls.repeated(() => client.backup.stored(cids, { signal, owners }), signal)).values()
        answers.push(...pins.map((pin) => pin !== undefined && stored.next().value === true))
      }
      return answers
    },
    async restore(lines, blocks, signal, given = {}) {
      const { allowIncomplete = false, withShares = false, onNote, onLinkOff, onUnused } = given
      const options = { signal, allowIncomplete, withShares, onUnused }
      const pins = await calls.once(() => client.backup.restore(lines, framesOf(blocks), options))
      return pins.map(({ outcome, note, isLinkOff }) => {
        if (outcome === 'refused') return { refused: note }
        if (note !== '') onNote?.(note)
        if (isLinkOff === true) onLinkOff?.()
        return outcome
      })
    },
    async restoreOwners(rows, signal) {
      const notes: string[] = []
      try {
        for (const body of bodiesOf(rows))
          notes.push(...(await calls.repeated(() => client.backup.restoreOwners(body, { signal }), signal)))
      } catch (cause) {
        if (!(cause instanceof ApiError)) throw cause
        throw new ApiError(cause.code, `cannot restore the owners of the backup: ${cause.message}`, { cause })
      }
      return notes
    },
    async restoreDenials(lines, signal) {
      const before = await calls.repeated(() => readDenials(client, signal), signal)
      const notes: string[] = []
      try {
        if (before === undefined && lines.length > 0) throw new ApiError('bad-request', 'it needs the role admin')
        for (const line of lines)
          notes.push(...(await calls.repeated(() => client.backup.restoreSeries(line, { signal }), signal)))
      } catch (cause) {
        if (!(cause instanceof ApiError)) throw cause
        const message = `cannot restore the list of denied content of the backup: ${cause.message}`
        throw new ApiError(cause.code, message, { cause })
      }
      return { erased: (before ?? []).flatMap(({ cid, erased }) => (erased ? cid : [])), notes }
    },
    async restoreSeries(series, isPartial, signal) {
      const notes = new Set<string>()
      for (const value of series) {
        const restored = calls.repeated(() => client.backup.restoreSeries(value, { isPartial, signal }), signal)
        try {
          for (const note of await restored) notes.add(note)
        } catch (error) {
          // A line that the cluster finds invalid must not stop the restore, because its pins are already restored.
          if (!(error instanceof ApiError && error.code === 'bad-request')) throw error
          notes.add(`versions or follows stay ordinary pins: ${error.message}`)
        }
      }
      return [...notes]
    },
    policy: {
      get: (signal) => calls.repeated(() => client.call(routes.policy, { signal }), signal),
      tighten: (rules, signal) =>
        calls.repeated(() => client.call(routes.policySet, { body: { ...rules, onlyStricter: true }, signal }), signal),
      createAdminToken: async (signal) =>
        (await calls.repeated(() => client.tokenCreate({ role: 'admin', name: 'restore' }, { signal }), signal)).token
    },
    async isEmpty(signal) {
      const { count, close } = await calls.repeated(() => client.backup.pinset({ signal }), signal)
      await close()
      return count === 0
    },
    async countLacking(kind, value, signal) {
      if (itemsOf(kind, value).length === 0) return 0
      try {
        return countLacking(kind, value, await calls.repeated(() => client.backup.extra(kind, { signal }), signal))
      } catch (error) {
        if (kind !== 'names' || !isRefusal(error)) throw error
        // A client or another datacenter gets no keys, so only the labels can be compared.
        const names = await calls.repeated(() => client.names.list({ signal }), signal)
        const labels = new Set(names.map(({ label }) => label))
        return itemsOf(kind, value).filter(({ label }) => !labels.has(label)).length
      }
    },
    restoreExtra: (kind, value, signal) =>
      calls.repeated(() => client.backup.restoreExtra(kind, value, { signal }), signal)
  }
}

/** For 0.26.0: it lacks the routes for private pins. */
const unlessRouteExists =
  <T>(fallback: T) =>
  (error: unknown): T => {
    if (error instanceof ApiError && error.status === 404) return fallback
    throw error
  }

/**
 * Extracts the CID and the owner from a line of a pin file. Returns undefined if the line cannot be parsed. The peer
 * reports the reason later, when the line is sent to it.
 */
function pinOf(line: string): { cid: Uint8Array; owner: string | undefined } | undefined {
  return orUndefined(() => {
    const { cid, owner } = JSON.parse(line) as { cid: string; owner?: string }
    return { cid: cidToBytes(cid), owner }
  })
}

/** Splits the rows into request bodies that fit the size limit. Always yields at least one body. */
function* bodiesOf(rows: readonly unknown[]): Generator<readonly unknown[]> {
  let [body, bytes]: [unknown[], number] = [[], 2]
  for (const row of rows) {
    const more = Buffer.byteLength(JSON.stringify(row)) + 1
    if (bytes + more > backupLimits.ownersBytes && body.length > 0) {
      yield body
      ;[body, bytes] = [[], 2]
    }
    body.push(row)
    bytes += more
  }
  yield body
}

async function* framesOf(blocks: AsyncIterable<Block>): AsyncGenerator<BlockFrame> {
  for await (const { cid, bytes } of blocks) if (inlineBytes(cid) === undefined) yield { cid: cid.bytes, bytes }
}
