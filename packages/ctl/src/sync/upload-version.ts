/** Uploads a folder as a pending version of a name, for `publish`. */

import { ApiError, defaultAddOptions, type PinOptions } from '@quorate/client'
import type { Context } from '../context.ts'
import { rereading } from '../local-file.ts'
import type { ProgressBar } from '../progress.ts'
import { openSources, type WalkOptions } from '../sources.ts'
import { compare } from './compare.ts'
import { Difference } from './difference.ts'
import { Requests } from './requests.ts'
import { openFolder, send } from './sync-folder.ts'

/** Less than this travels in one request. Parts go to the holders of the tree, which need not keep the version. */
const SINGLE_REQUEST_BYTES = 48 * 1024 * 1024

/**
 * After these errors, the command sends all blocks instead of a difference, and then the files instead of blocks. They
 * mean that the current version or a part is gone or incomplete.
 */
const NEEDS_WHOLE: readonly unknown[] = ['name-changed', 'file-changed', 'content-not-found', 'not-enough-allocations']

export interface VersionRequest {
  readonly source: string
  readonly name: string
  readonly pin: Partial<PinOptions>
  readonly keep: number
  readonly walk: WalkOptions
  readonly bar: ProgressBar | undefined
}

/** Returns the CID of the version. */
export async function uploadVersion(context: Context, request: VersionRequest): Promise<string> {
  const { client, signal } = context
  const { source, name, pin, walk, bar } = request
  const orWhole = (error: unknown): undefined => {
    if (!(error instanceof ApiError && NEEDS_WHOLE.includes(error.code))) throw error
  }
  const versions = (await client.versions.list(name, { signal }).catch(orWhole))?.versions ?? []
  const base = (versions.find(({ isCurrent }) => isCurrent) ?? versions[0])?.cid
  let cid = base && (await sendDifference(context, request, base).catch(orWhole))
  cid ??= await sendDifference(context, request, undefined).catch(orWhole)
  if (cid !== undefined) return cid
  const call = { signal, onUpload: (sentBytes: number) => bar?.update(sentBytes) }
  const add = { ...pin, recursive: true, cidVersion: 1 } as const
  return await rereading(async (isRepeat) => {
    for await (const output of client.versions.upload(name, openSources([source], walk, { isRepeat }), add, call))
      cid = output.cid ?? cid
    return cid ?? ''
  }, signal)
}

/** Sends what `base` lacks. Returns undefined if the version gets too few copies, because the base may be damaged. */
async function sendDifference(
  context: Context,
  request: VersionRequest,
  base: string | undefined
): Promise<string | undefined> {
  const { source, name, pin, keep, walk, bar } = request
  const options = { ...defaultAddOptions, cidVersion: 1, rawLeaves: true } as const
  const { encoder, local } = await openFolder(source, options, new Map(), walk)
  const [requests, target] = [new Requests(context), { name, base, pin, keep }]
  const difference = new Difference({ requests, target, local, encoder, lastBytes: SINGLE_REQUEST_BYTES })
  if (difference.base !== undefined) await compare(local, difference, { wants: 'blocks' })
  await using unused = new AsyncDisposableStack()
  unused.defer(() => difference.releaseParts())
  const { cid, problems } = await send(difference, local, bar)
  if (problems.length > 0 && base !== undefined) return undefined
  unused.move()
  return cid
}
