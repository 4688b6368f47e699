/**
 * The lists of pins that peers send to each other. A page has many pins, each as the record that every peer stores. Copies that differ only in the
 * time are sent once. Used by `cluster-status.ts`.
 */

import { ByteReader, ByteWriter } from '@quorate/base'
import { defaultPinOptions, type PeerIdString, type PinInfo, type PinInfoShort } from '@quorate/client/api'
import type { CopyPage, ListedCopy, UnsettledCopy } from '@quorate/ports'
import type { StatusPage } from '../../cluster/rpc/schemas.ts'
import { cidToBytes, encodePin, idOfCid, readPinKey } from '../../state/pin-codec.ts'

const NO_RECORD = new Uint8Array(0)

/** Copies the fields of a status. It names each field, because copying with `...` takes three times as long. */
export const shortOf = (info: ListedCopy['copy'], timestampMs: number): PinInfoShort => ({
  peername: info.peername,
  ipfsPeerId: info.ipfsPeerId,
  ipfsPeerAddresses: info.ipfsPeerAddresses,
  status: info.status,
  timestampMs,
  error: info.error,
  next: info.next,
  attemptCount: info.attemptCount,
  priorityPin: info.priorityPin
})

/** For peers that report pins one by one. */
export function listedCopyOf(info: PinInfo): ListedCopy {
  const { cid, name, allocations, origins, createdMs, metadata, timestampMs } = info
  const pin = { ...defaultPinOptions, cid, name, allocations, origins, metadata, timestampMs: createdMs }
  const record = encodePin({ ...pin, type: 'pin', maxDepth: -1, reference: undefined })
  return { id: idOfCid(cidToBytes(cid)), record, copy: shortOf(info, timestampMs), timestampMs }
}

/**
 * Each pin becomes the position of its copy in `copies`, the time of the copy in milliseconds, and the record. If there is no record, an empty one and
 * the ID of the pin take its place.
 */
export function packPage({ copies: page, others }: CopyPage): StatusPage {
  const positions = new Map<ListedCopy['copy'], number>()
  const writer = new ByteWriter(page.length * 128)
  for (const { id, record, copy, timestampMs } of page) {
    let position = positions.get(copy)
    if (position === undefined) {
      position = positions.size
      positions.set(copy, position)
    }
    writer.varint(position)
    writer.varint(Math.max(0, Math.floor(timestampMs)))
    writer.bytes(record ?? NO_RECORD)
    if (record === undefined) writer.bytes(Buffer.from(id, 'hex'))
  }
  return { pins: writer.finish(), copies: [...positions.keys()], ...(others && { others }) }
}

/** @throws {MalformedError | RangeError} if it is inconsistent */
export function unpackPage(peer: PeerIdString, { pins, copies, others }: StatusPage): CopyPage {
  const reader = new ByteReader(pins)
  const page: UnsettledCopy[] = []
  while (reader.remaining > 0) {
    const copy = copies[reader.varint()]
    if (copy === undefined) throw new RangeError(`the list of ${peer} has a pin without a status`)
    const timestampMs = reader.varint()
    const record = reader.bytes()
    if (record.length === 0) page.push({ id: reader.string('hex'), copy, timestampMs })
    else page.push({ id: readPinKey(record), record, copy, timestampMs })
  }
  return { copies: page, others }
}
