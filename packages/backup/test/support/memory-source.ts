/** A cluster in memory, and blocks for it. */

import { hash } from 'node:crypto'
import { encode } from '@ipld/dag-cbor'
import { withPrivacyPrefix } from '@quorate/client/api'
import { blockKey, DAG_CBOR, RAW, SHA2_256 } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { create as createDigest } from 'multiformats/hashes/digest'
import type { BackupSource, ExtraKind, PinsetSnapshot } from '../../src/ports.ts'

export class MemorySource implements BackupSource {
  /** By `blockKey`. */
  readonly content = new Map<string, Uint8Array>()
  /** The lines, by CID. */
  readonly pins = new Map<string, string>()
  /** The CIDs of each call of `blocks`. */
  readonly requests: string[][] = []
  linesRead = 0
  cluster = 'test'
  /** Of the log. Each snapshot advances it. */
  index = 0

  add(codec: number, bytes: Uint8Array): CID {
    const cid = CID.createV1(codec, createDigest(SHA2_256, hash('sha256', bytes, 'buffer')))
    this.content.set(blockKey(cid), bytes)
    return cid
  }

  leaf(text: string): CID {
    return this.add(RAW, Buffer.from(text))
  }

  node(...links: CID[]): CID {
    return this.add(DAG_CBOR, encode(links))
  }

  /** @param fields - of the JSON of the pin */
  pin(cid: CID, fields: Record<string, unknown> = {}): CID {
    const pin = { name: '', cid: cid.toString(), type: 'pin', allocations: [], max_depth: -1, reference: null }
    this.pins.set(pin.cid, JSON.stringify({ ...pin, ...fields }))
    return cid
  }

  async pinset(): Promise<PinsetSnapshot> {
    const lines = [...this.pins.values()].sort()
    const onRead = (): number => (this.linesRead += lines.length)
    return {
      cluster: this.cluster,
      index: ++this.index,
      count: lines.length,
      version: withPrivacyPrefix + hash('sha256', lines.join()),
      async *lines() {
        onRead()
        for (let at = 0; at < lines.length; at += 1000) yield lines.slice(at, at + 1000)
      },
      [Symbol.asyncDispose]: async () => undefined
    }
  }

  async *blocks(cids: readonly CID[]): AsyncIterable<{ cid: CID; bytes: Uint8Array | undefined }> {
    this.requests.push(cids.map(String))
    for (const cid of cids) {
      const bytes = this.content.get(blockKey(cid))
      yield { cid, bytes: bytes && Buffer.from(bytes) }
    }
  }

  async extra(kind: ExtraKind): Promise<unknown> {
    return [kind]
  }
}
