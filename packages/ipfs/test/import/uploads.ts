/** Uploads for tests, with the same content in every run. */

import { createHash } from 'node:crypto'
import type { IpfsBlock } from '../../src/connector.ts'
import { importFiles } from '../../src/import/import-files.ts'
import type { AddEntry, ImportOptions, ImportOutput } from '../../src/types.ts'

/** The defaults of IPFS Cluster and Kubo. */
export const defaults: ImportOptions = {
  layout: 'balanced',
  chunker: 'size-262144',
  hash: 'sha2-256',
  format: 'unixfs',
  wrapWithDirectory: false,
  progress: false,
  cidVersion: 0,
  rawLeaves: false
}

/** Deterministic bytes: SHAKE256 of the seed. */
export function bytesOf(length: number, seed: string): Uint8Array {
  return length === 0 ? new Uint8Array() : createHash('shake256', { outputLength: length }).update(seed).digest()
}

/** Splits the bytes into pieces of irregular length. */
async function* inPieces(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += 70_001) yield bytes.subarray(at, at + 70_001)
}

export function file(path: string, content: Uint8Array | string): AddEntry {
  return { path, type: 'file', content: inPieces(typeof content === 'string' ? Buffer.from(content) : content) }
}

export function directory(path: string): AddEntry {
  return { path, type: 'directory', content: inPieces(new Uint8Array()) }
}

export function symlink(path: string, target: string): AddEntry {
  return { path, type: 'symlink', content: inPieces(Buffer.from(target)) }
}

export async function* upload(entries: readonly AddEntry[]): AsyncGenerator<AddEntry> {
  yield* entries
}

export interface Imported {
  readonly root: string
  readonly outputs: readonly ImportOutput[]
  readonly blocks: readonly IpfsBlock[]
}

export async function importAll(entries: readonly AddEntry[], options: Partial<ImportOptions> = {}): Promise<Imported> {
  const outputs: ImportOutput[] = []
  const blocks: IpfsBlock[] = []
  for await (const event of importFiles(upload(entries), { ...defaults, ...options })) {
    if ('block' in event) blocks.push(event.block)
    else outputs.push(event.output)
  }
  return { root: outputs.at(-1)?.cid ?? '', outputs, blocks }
}
