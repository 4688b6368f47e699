/**
 * The manifest of a snapshot, and the two requests of the bulk protocol, as bytes. Every field from a peer is checked,
 * because a manifest decides what is written to disk. Used by `bulk-calls.ts`.
 */

import { ByteWriter, readWhole } from '@quorate/base'
import type { SnapshotManifest } from '../ports.ts'
import { MAX_CHUNK_BYTES } from '../storage/snapshot-manifest.ts'
import { decodeBase, encodeBase } from './codec.ts'

const ID_PATTERN = /^[A-Za-z0-9-]{1,128}$/

export function encodeManifest(manifest: SnapshotManifest): Uint8Array {
  const id = Buffer.from(manifest.id, 'latin1')
  const base = encodeBase(manifest.base)
  const writer = new ByteWriter(2 + id.length + 4 + base.length + 4 + 8 * manifest.chunks.length)
    .u8(manifest.version)
    .u8(id.length)
    .raw(id)
    .u32(base.length)
    .raw(base)
    .u32(manifest.chunks.length)
  for (const chunk of manifest.chunks) writer.u32(chunk.bytes).u32(chunk.crc32)
  return writer.finish()
}

/** @returns undefined if the bytes are not exactly one valid manifest */
export function decodeManifest(bytes: Uint8Array): SnapshotManifest | undefined {
  return readWhole(bytes, (reader) => {
    const version = reader.u8()
    const id = Buffer.from(reader.raw(reader.u8())).toString('latin1')
    const base = decodeBase(reader.raw(reader.u32()))
    const count = reader.u32()
    if (version !== 1 || !ID_PATTERN.test(id) || base === undefined || reader.remaining !== 8 * count) return undefined
    const chunks = Array.from({ length: count }, () => ({ bytes: reader.u32(), crc32: reader.u32() }))
    if (chunks.some((chunk) => chunk.bytes > MAX_CHUNK_BYTES)) return undefined
    return { version: 1, id, base, chunks, totalBytes: chunks.reduce((sum, chunk) => sum + chunk.bytes, 0) }
  })
}

export interface ChunkRequest {
  readonly snapshotId: string
  readonly chunk: number
}

export function encodeChunkRequest({ snapshotId, chunk }: ChunkRequest): Uint8Array {
  return new ByteWriter(4 + snapshotId.length).u32(chunk).raw(Buffer.from(snapshotId, 'latin1')).finish()
}

/** @returns undefined if the bytes are not a request */
export function decodeChunkRequest(bytes: Uint8Array): ChunkRequest | undefined {
  return readWhole(bytes, (reader) => {
    const chunk = reader.u32()
    const snapshotId = Buffer.from(reader.raw(reader.remaining)).toString('latin1')
    return ID_PATTERN.test(snapshotId) ? { snapshotId, chunk } : undefined
  })
}
