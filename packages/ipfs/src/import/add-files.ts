/**
 * Adds an upload to an IPFS node. Blocks are stored while the upload is still being read, and are protected from
 * garbage collection until the caller has pinned the root.
 */

import { threadTurns } from '@quorate/base'
import {
  type BlockCopies,
  type BlockStream,
  blocksIn,
  type IpfsBlock,
  type IpfsConnector,
  SMALL_UPLOAD
} from '../connector.ts'
import type { AddEntry, CidString, ImportOptions, ImportOutput } from '../types.ts'
import { BlockQueue } from './block-queue.ts'
import { AddError } from './errors.ts'
import { type ImportCall, importFiles, isTopEntry } from './import-files.ts'

/**
 * Maximum number of top-level entries in an upload. Each becomes a separate pin, and is kept in memory until the upload
 * is complete.
 */
const MAX_TOP_ENTRIES = 100_000
/**
 * After this many blocks, the import pauses so that other requests can run. Its waits for input are too rare for that
 * purpose, because a few bytes of input can produce a whole block.
 */
const BLOCKS_PER_TURN = 128

export interface AddFilesInit extends ImportCall {
  readonly entries: AsyncIterable<AddEntry>
  readonly options: ImportOptions
  /** Blocks that the sender has encoded, to store in place of `entries`. The root is known after the last one. */
  readonly encoded?: { readonly blocks: BlockStream; root(): CidString } | undefined
  readonly connector: Pick<IpfsConnector, 'putBlocks'>
  readonly copyTo?: BlockCopies | undefined
  /** See `PutBlocksOptions`. */
  readonly isPublic?: boolean | undefined
  /**
   * Called with all blocks of a small upload that has one root, before any is stored. If it returns true, the
   * caller has stored them and their copies.
   */
  readonly copySmall?: ((root: CidString, blocks: readonly IpfsBlock[]) => Promise<boolean>) | undefined
  /**
   * Called with each block before it is stored. The block is stored once the returned promise resolves. The callback
   * must not keep a reference to the bytes.
   */
  readonly onBlock?: ((block: IpfsBlock) => Promise<void> | void) | undefined
}

export interface AddedFiles {
  /** The root CID of the upload. It is an empty string if the upload consists of CAR files that name no root. */
  readonly root: CidString
  /**
   * The other top-level files and directories, if the upload is not wrapped in a directory. They are not part of the
   * root's DAG.
   */
  readonly others: readonly CidString[]
  /**
   * Ends the protection from garbage collection. Call it once `root` and `others` are pinned, or when it is clear that
   * they will not be pinned.
   */
  readonly release: () => void
}

/**
 * Imports an upload and stores its blocks. While it runs, it yields the lines of the response: progress reports, and
 * the CID of each file and directory, with the root last. It returns when all blocks are stored. If the iteration is
 * stopped early, the blocks lose their protection from garbage collection.
 *
 * @throws {AddError} if the upload or an option is invalid
 * @throws {IpfsRequestError} if the node rejects a block
 */
export async function* addFiles({
  entries,
  options,
  encoded,
  connector,
  copyTo,
  isPublic,
  copySmall,
  onBlock,
  denyList,
  signal
}: AddFilesInit): AsyncGenerator<ImportOutput, AddedFiles> {
  const queue = new BlockQueue()
  let abandoned: AbortController | undefined
  const put = (putSignal: AbortSignal | undefined) => {
    const stored = connector.putBlocks(queue, {
      ...(putSignal && { signal: putSignal }),
      ...(copyTo && { copyTo }),
      isPublic
    })
    // If storing fails, nothing empties the queue any more. Fail the queue, or `queue.push` below would wait forever.
    stored.catch((error) => queue.fail(error))
    return stored
  }
  const putWhileReading = () => {
    abandoned = new AbortController()
    return put(signal === undefined ? abandoned.signal : AbortSignal.any([signal, abandoned.signal]))
  }
  // As long as the upload may turn out to be small, its blocks only wait in the queue.
  let putting = copySmall === undefined ? putWhileReading() : undefined
  let bytes = 0
  const top = new Set<CidString>()
  let root = ''
  let finished = false
  let blocks = 0
  const importing = encoded ? eventsOf(encoded) : importFiles(entries, options, { denyList, ...(signal && { signal }) })
  try {
    for await (const event of importing) {
      if ('block' in event) {
        const some = blocksIn(event.block)
        for (const block of some) {
          if (++blocks % BLOCKS_PER_TURN === 0) await threadTurns.next()
          const admitting = onBlock?.(block)
          if (admitting !== undefined) await admitting
          bytes += block.bytes.length
        }
        if (blocks > SMALL_UPLOAD.blocks || bytes > SMALL_UPLOAD.bytes) putting ??= putWhileReading()
        await queue.push(some)
      } else {
        const { output } = event
        if (isTopEntry(output)) top.add(output.cid!)
        root = output.cid ?? root
        if (top.size > MAX_TOP_ENTRIES) {
          throw new AddError(
            'unacceptable-content',
            `the upload has more than ${MAX_TOP_ENTRIES} entries at the top: add it in parts, or wrap it with a directory`
          )
        }
        yield output
      }
    }
    queue.end()
    top.delete(root)
    const isStored = putting === undefined && top.size === 0 && (await copySmall?.(root, queue.blocks))
    if (!isStored) putting ??= put(signal)
    const { release } = (await putting) ?? { release: () => undefined }
    finished = true
    return { root, others: [...top], release }
  } finally {
    if (!finished) {
      queue.end()
      abandoned?.abort()
      await putting?.then(
        ({ release }) => release(),
        () => undefined
      )
    }
  }
}

async function* eventsOf(
  encoded: NonNullable<AddFilesInit['encoded']>
): AsyncGenerator<{ block: IpfsBlock | readonly IpfsBlock[] } | { output: ImportOutput }> {
  for await (const block of encoded.blocks) yield { block }
  yield { output: { name: '', cid: encoded.root(), bytes: 0, size: 0 } }
}
