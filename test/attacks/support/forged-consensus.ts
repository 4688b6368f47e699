/** Forged messages of the consensus protocols, encoded by the functions of a real peer. */

import { crc32 } from 'node:zlib'
import { makeEntry } from '../../../packages/raft/src/core/record.ts'
import { type Entry, EntryKind, type LogBase } from '../../../packages/raft/src/core/types.ts'
import type { LogReport, SnapshotManifest } from '../../../packages/raft/src/ports.ts'
import { checksum } from '../../../packages/raft/src/storage/checksum.ts'
import { encodeMessage } from '../../../packages/raft/src/transport/codec.ts'
import { encodeHello } from '../../../packages/raft/src/transport/hello.ts'
import { BULK_PROTOCOL, RAFT_PROTOCOL } from '../../../packages/raft/src/transport/libp2p-transport.ts'
import { encodeManifest } from '../../../packages/raft/src/transport/manifest-codec.ts'
import {
  decodeEntriesAnswer,
  decodeReport,
  encodeEntriesRequest
} from '../../../packages/raft/src/transport/repair-codec.ts'
import type { RawStream } from '../../../packages/raft/test/support/raw-stream.ts'
import { rpcMethods } from '../../../packages/service/src/cluster/rpc/methods.ts'
import { SUPPORTED_LEVEL } from '../../../packages/service/src/state/feature-levels.ts'
import { type Daemon, until } from '../../e2e/support/daemon.ts'
import type { Attacker } from './attacker.ts'

/** The first byte of a hello whose sender wants the link (`peer-link.ts` of `@quorate/wire`). */
const LINK_WANTED = 1

/** Opens a consensus stream with the hello of a member, and waits for the answer. Any peer with the secret can find out the cluster ID. */
export async function sayHello(attacker: Attacker, daemon: Daemon, memberId = attacker.id): Promise<RawStream> {
  const { clusterId } = await attacker.callRpc(daemon, rpcMethods.cluster.membership, null)
  const stream = await attacker.openStream(daemon, RAFT_PROTOCOL)
  const hello = encodeHello({
    clusterId,
    memberId,
    incarnation: '',
    featureLevel: SUPPORTED_LEVEL,
    nodeStart: undefined
  })
  await stream.send(Buffer.concat([Uint8Array.of(LINK_WANTED), hello]))
  await until('the hello is answered', () => stream.received.length > 0 || stream.closed)
  return stream
}

/** Returns the description of a daemon's log. @throws {RpcRefusedError} when the daemon refuses */
export const readReport = async (attacker: Attacker, daemon: Daemon): Promise<LogReport> =>
  decodeReport(await attacker.call(daemon, BULK_PROTOCOL, 'log.report', new Uint8Array(0)))

/** Returns the last entries of a daemon's log, as many as fit into one answer. @throws {RpcRefusedError} when the daemon refuses */
export async function readLog(attacker: Attacker, daemon: Daemon): Promise<readonly Entry[]> {
  const { last } = await readReport(attacker, daemon)
  if (last === undefined) return []
  const request = encodeEntriesRequest({ from: 1, to: last.index, chain: last.chain })
  return decodeEntriesAnswer(await attacker.call(daemon, BULK_PROTOCOL, 'log.entries', request)).entries
}

/** A message of a leader of `term` that appends a command after `last` and commits it. */
export function forgedCommand(last: Pick<Entry, 'index' | 'term' | 'chain'>, term: number, command: Uint8Array) {
  const entry = makeEntry(last.index + 1, term, EntryKind.command, command, last.chain, checksum)
  return Buffer.concat(
    encodeMessage({
      type: 'append-entries-request',
      term,
      prevIndex: last.index,
      prevTerm: last.term,
      prevChain: last.chain,
      entries: [entry],
      commitIndex: entry.index,
      readPosition: 0
    })
  )
}

/** A heartbeat of a leader of `term`. */
export const forgedHeartbeat = (term: number): Uint8Array =>
  Buffer.concat(
    encodeMessage({
      type: 'append-entries-request',
      term,
      prevIndex: 0,
      prevTerm: 0,
      prevChain: 0,
      entries: [],
      commitIndex: 0,
      readPosition: 0
    })
  )

/** A message of a leader of `term` that claims that a majority has a different state than the receiver. */
export const forgedVerdict = (term: number, index: number, digest: number): Uint8Array =>
  Buffer.concat(encodeMessage({ type: 'digest-verdict', term, index, digest, proven: true }))

/** A message of a leader of `term` that offers the snapshot at `base`. */
export const forgedOffer = (term: number, base: LogBase): Uint8Array =>
  Buffer.concat(encodeMessage({ type: 'install-snapshot-request', term, base, readPosition: 0 }))

/** Serves a snapshot with valid checksums, whose only chunk is `content`. */
export async function serveSnapshot(attacker: Attacker, base: LogBase, content: Uint8Array): Promise<void> {
  const chunks = [{ bytes: content.length, crc32: crc32(content) }]
  const manifest: SnapshotManifest = { version: 1, id: 'forged', base, totalBytes: content.length, chunks }
  await attacker.serve(BULK_PROTOCOL, {
    'snapshot.manifest': () => encodeManifest(manifest),
    'snapshot.chunk': () => content
  })
}
