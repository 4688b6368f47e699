/** A destination for `sync` of `quorate-ctl` in the same process, which has the peer's check of a difference. */

import assert from 'node:assert/strict'
import { createCipheriv, hash } from 'node:crypto'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after } from 'node:test'
import {
  type AddOptions,
  ApiError,
  type DifferenceTarget,
  decodeFrames,
  defaultAddOptions,
  encodeFrames
} from '@quorate/client'
import type { AddEntry } from '@quorate/ipfs'
import { linksOf, parseCid } from '@quorate/ipfs/dag'
import { importFiles } from '@quorate/ipfs/import'
import type { BlockReader } from '@quorate/ports'
import type { Io } from '../../packages/ctl/src/io.ts'
import { isSettled } from '../../packages/ctl/src/local-file.ts'
import { type SyncRequest, syncFolder } from '../../packages/ctl/src/sync/sync-folder.ts'
import { Difference } from '../../packages/service/src/content/upload/difference.ts'
import { until } from '../e2e/support/daemon.ts'

/** Groups of several sizes, so that their borders fall between all kinds of frames. */
async function* groupsOf(frames: Frames) {
  const all = (await Array.fromAsync(decodeFrames(ReadableStream.from(await bodyOf(frames))))).flat()
  for (let size = 1; all.length > 0; size = (size % 7) + 1) yield all.splice(0, size)
}

type Frames = Parameters<typeof encodeFrames>[0]
const bodyOf = (frames: Frames) => Array.fromAsync(encodeFrames(frames), (chunk) => Uint8Array.from(chunk))

const scratch = fs.mkdtempSync(join(tmpdir(), 'quorate-sync-'))
after(() => fs.rmSync(scratch, { recursive: true }))
const { signal } = new AbortController()
export const SMALL = {
  ...defaultAddOptions,
  hidden: true,
  chunker: 'size-1024',
  maxFileLinks: 4,
  maxDirectoryLinks: 5,
  maxHamtFanout: 8
}

export function seeded(seed: unknown) {
  const cipher = createCipheriv('aes-256-ctr', hash('sha256', String(seed), 'buffer'), Buffer.alloc(16))
  const bytes = (count: number): Buffer => cipher.update(Buffer.alloc(count))
  return { bytes, below: (limit: number): number => bytes(4).readUInt32BE() % limit }
}

/** One destination, which keeps only the blocks that it or a part reaches. */
export class Destination {
  root: string | undefined
  parts: string[] = []
  blocks = new Map<string, Uint8Array>()
  sent: string[] = []
  read: string[] = []
  warnings: string[] = []
  beforeStoring: () => unknown = () => {}
  beforeSwitch: () => unknown = () => {}
  afterSwitch: () => unknown = () => {}
  maxRequestBytes = Infinity
  /** A new cluster has no ID for its tree at first. */
  tree: string | undefined = 'tree'
  /** False below the feature level for that. */
  recordsJobs = true
  lastSync: { readonly job: string; readonly cid: string } | undefined
  locked: string[] | undefined
  ask: Io['ask']
  readonly folder = fs.mkdtempSync(join(scratch, 'case-'))
  readonly source = join(this.folder, 'source')

  constructor() {
    fs.mkdirSync(this.source)
  }

  write(path: string, content: string | Uint8Array): void {
    fs.mkdirSync(dirname(join(this.source, path)), { recursive: true })
    fs.writeFileSync(join(this.source, path), content)
  }

  /** Waits until the files are old enough for their CIDs to be cached. */
  async settle(): Promise<void> {
    this.write('../clock', '')
    const stats = fs.statSync(join(this.folder, 'clock'), { bigint: true })
    await until('the times have settled', () => isSettled(stats, Date.now()), 10_000, 5)
  }

  /** @throws if a block is missing */
  reachable(roots: readonly string[]): Map<string, Uint8Array> {
    const found = new Map<string, Uint8Array>()
    const cids = new Set(roots)
    for (const cid of cids) {
      found.set(cid, this.blocks.get(cid) ?? assert.fail(`the destination lacks ${cid}`))
      for (const link of linksOf(parseCid(cid), found.get(cid)!)) cids.add(link.toString())
    }
    return found
  }

  differenceOf(base: string | undefined, frames: Frames): Difference {
    const read: BlockReader['read'] = (_purpose, cids) => {
      this.read.push(...cids.map(String))
      return ReadableStream.from(cids.toReversed().map((cid) => ({ cid, bytes: this.blocks.get(cid.toString()) })))
    }
    const checkParts = async (parts: readonly string[]) => assert.ok(parts.every((part) => this.parts.includes(part)))
    return new Difference({ frames: ReadableStream.from(groupsOf(frames)), base, checkParts, blocks: { read }, signal })
  }

  async store(base: string | undefined, frames: Frames): Promise<Difference> {
    const all = await bodyOf(frames)
    if (Buffer.concat(all).length > this.maxRequestBytes) throw new ApiError('too-large', 'the proxy refuses it')
    const difference = this.differenceOf(base, all)
    for (const { cid, bytes } of (await Array.fromAsync(difference.read())).flat()) {
      // The command frees its buffers once they are sent, so keep a copy, as a real peer does.
      this.blocks.set(cid, Uint8Array.from(bytes))
      this.sent.push(cid)
    }
    return difference
  }

  /** @param cache - another folder stands for another machine */
  sync(request: Partial<SyncRequest> = {}, cache = join(this.folder, 'cache')) {
    const checked = ({ base }: DifferenceTarget): string | undefined => {
      if (base !== this.root) throw new ApiError('file-changed', 'the destination has changed')
      return base
    }
    const differences = {
      status: async () => ({ isPublic: true, isWorking: true }),
      base: async (_path: string, parts: readonly string[]) => ({
        ...(this.root && { cid: this.root }),
        ...(this.tree && { tree: this.tree }),
        ...(this.lastSync && { lastSync: { job: this.lastSync.job, isUnchanged: this.lastSync.cid === this.root } }),
        ...(this.locked && { locked: this.locked }),
        keepMs: 0,
        parts: this.parts.filter((part) => parts.includes(part))
      }),
      open: async (target: DifferenceTarget, frames: Frames) => await this.differenceOf(checked(target), frames).open(),
      part: async (frames: Frames) => {
        await this.beforeStoring()
        const { root, parts } = await this.store(undefined, frames)
        this.parts = [...this.parts.filter((part) => !parts.includes(part)), root]
        return { cid: root, problems: [] }
      },
      send: async (target: DifferenceTarget, frames: Frames) => {
        await this.beforeStoring()
        const { root, parts } = await this.store(checked(target), frames)
        await this.beforeSwitch()
        const job = this.recordsJobs && 'job' in target && target.job
        if (job && (root !== this.root || root !== this.lastSync?.cid)) this.lastSync = { job, cid: root }
        this.root = root
        this.parts = this.parts.filter((part) => !parts.includes(part))
        this.blocks = this.reachable([root, ...this.parts])
        await this.afterSwitch()
        return { cid: root, problems: [] }
      }
    }
    this.sent = []
    this.read = []
    const io = { ask: this.ask, env: { XDG_CACHE_HOME: cache } } as unknown as Io
    const context = { client: { differences }, io, signal, warn: async (text: string) => void this.warnings.push(text) }
    const job = `host ${cache}`
    return syncFolder(context, { source: this.source, path: '/mirror', options: SMALL, tree: [], job, ...request })
  }
}

/** Imports a folder as a peer does for `add -r --hidden`. */
export async function added(folder: string, options: AddOptions = SMALL): Promise<string> {
  async function* entries(): AsyncGenerator<AddEntry> {
    for (const name of ['', ...fs.readdirSync(folder, { recursive: true, encoding: 'utf8' })]) {
      const path = join(folder, name)
      const stats = fs.lstatSync(path, { bigint: true })
      const type = stats.isDirectory() ? 'directory' : stats.isFile() ? 'file' : 'symlink'
      const content =
        type === 'directory' ? [] : [type === 'file' ? fs.readFileSync(path) : fs.readlinkSync(path, 'buffer')]
      const [mtime, mtimeNsecs] = [Number(stats.mtimeNs / 1_000_000_000n), Number(stats.mtimeNs % 1_000_000_000n)]
      const stat = { mode: Number(stats.mode) & 0o777, mtime, mtimeNsecs }
      yield { path: join('top', name), type, content: ReadableStream.from(content), stat }
    }
  }
  const events = await Array.fromAsync(importFiles(entries(), options))
  return events.flatMap((event) => ('output' in event ? event.output.cid! : [])).at(-1)!
}

export async function synced(): Promise<Destination> {
  const peer = new Destination()
  for (let at = 0; at < 60; at++) peer.write(`folder${at % 3}/file${at}`, `content ${at}`)
  peer.write('large', seeded('large').bytes(100_000))
  await peer.settle()
  await peer.sync()
  return peer
}
