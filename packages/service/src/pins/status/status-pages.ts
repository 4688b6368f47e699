/**
 * The wire format of the status lists that peers send to each other. Used by `cluster-status.ts`.
 *
 * A page contains many pins, each encoded as its record in the pinset. Statuses that differ only in their timestamp are
 * sent once per page.
 */

import { ByteReader, ByteWriter } from '@quorate/base'
import { defaultPinOptions, type PeerIdString, type PinInfo, type PinInfoShort } from '@quorate/client/api'
import type { CopyPage, ListedCopy, UnsettledCopy } from '@quorate/ports'
import type { StatusPage } from '../../cluster/rpc/schemas.ts'
import { cidToBytes, encodePin, idOfCid, readPinKey } from '../../state/pins/pin-codec.ts'

const NO_RECORD = new Uint8Array(0)

/** Copies the fields of a status. They are listed one by one, because the spread operator takes three times as long. */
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

/** Converts a `PinInfo` into an item of a status list, for calls that report their pins one at a time. */
export function listedCopyOf(info: PinInfo): ListedCopy {
  const { cid, name, allocations, origins, createdMs, metadata, timestampMs } = info
  const pin = { ...defaultPinOptions, cid, name, allocations, origins, metadata, timestampMs: createdMs }
  const record = encodePin({ ...pin, type: 'pin', maxDepth: -1, reference: undefined })
  return { id: idOfCid(cidToBytes(cid)), record, copy: shortOf(info, timestampMs), timestampMs }
}

/**
 * Encodes a page of a status list. Each pin is written as the index of its status in `copies`, the timestamp of the
 * status in milliseconds, and the pin's record. A pin without a record is written with an empty record, followed by its
 * ID.
 */
export function packPage({ copies: page, others }: CopyPage): StatusPage {
  const positions = new Map<ListedCopy['copy'], number>()
  const writer = new ByteWriter(page.length * 128)
  for (const { id, record, copy, timestampMs } of page) {
    const position = positions.getOrInsertComputed(copy, () => positions.size)
    writer.varint(position)
    writer.varint(Math.max(0, Math.floor(timestampMs)))
    writer.bytes(record ?? NO_RECORD)
    if (record === undefined) writer.bytes(Buffer.from(id, 'hex'))
  }
  return { pins: writer.finish(), copies: [...positions.keys()], ...(others && { others }) }
}

/**
 * Decodes a page that `packPage` has encoded.
 *
 * @throws {MalformedError | RangeError} if the page is malformed
 */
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
