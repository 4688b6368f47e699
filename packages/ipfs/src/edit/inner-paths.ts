/**
 * Keeps a move or a copy from giving the entries of a folder paths that are too long to be read.
 *
 * Only an entry's own block tells whether it is a folder, so a complete search would read most files of a large folder.
 * The search is therefore complete only for a destination that is itself unusually long or deep.
 */

import { bytesOfName } from '@quorate/base/byte-names'
import { RAW, unpackCid } from '../dag/cids.ts'
import { type EditBlocks, isOpaque, type Link } from './edit-blocks.ts'
import { TreeEditError } from './edits.ts'
import { joinPath, MAX_LEVELS, MAX_PATH_BYTES } from './paths.ts'

/** The size of a path. */
interface Extent {
  readonly levels: number
  readonly bytes: number
}

const USUAL: Extent = { levels: 32, bytes: 512 }
/** What the searches of one editor may read for usual destinations. They must leave its budget to the edits. */
const BRIEF = { blocks: 512, bytes: 8 * 1024 * 1024 } as const
/** A link takes more bytes than this, in addition to its name. */
const LINK_BYTES = 32

const readBy = new WeakMap<EditBlocks, { blocks: number; bytes: number }>()

const extentOf = (names: readonly string[]): Extent => ({
  levels: names.length,
  bytes: bytesOfName(joinPath(names)).length
})

/**
 * @param from - the path that the entry has now. Without one, only an unusual destination is checked
 * @throws {TreeEditError} `too-large`
 */
export async function refuseLongPaths(
  blocks: EditBlocks,
  top: Link,
  to: readonly string[],
  from: readonly string[] | undefined
): Promise<void> {
  const [start, before] = [extentOf(to), from ? extentOf(from) : USUAL]
  // A limit applies only if the path grows towards it, so that a folder that is beyond it can be moved back.
  const maxLevels = start.levels > before.levels ? MAX_LEVELS : Number.POSITIVE_INFINITY
  const maxBytes = start.bytes > before.bytes ? MAX_PATH_BYTES : Number.POSITIVE_INFINITY
  const isBrief = start.levels <= USUAL.levels && start.bytes <= USUAL.bytes
  const waiting: (Extent & { readonly link: Link })[] = []
  const read = readBy.getOrInsert(blocks, { blocks: 0, bytes: 0 })

  function add(link: Link, { levels, bytes }: Extent): void {
    if (levels > maxLevels || bytes > maxBytes) {
      const limit = levels > maxLevels ? `${maxLevels} levels` : `${maxBytes} bytes`
      const shown = JSON.stringify(joinPath(to).slice(0, 80))
      throw new TreeEditError('too-large', `at ${shown}, a path inside the folder would have more than ${limit}`)
    }
    // The paths inside an entry cannot be longer than its blocks. A size of 0 is unknown.
    const size = link.dagBytes || Number.MAX_SAFE_INTEGER
    const mayExceed = levels + size / LINK_BYTES > maxLevels || bytes + size > maxBytes
    if (mayExceed && unpackCid(link.packedCid).code !== RAW) waiting.push({ link, levels, bytes })
  }

  add(top, start)
  while (waiting.length > 0 && !(isBrief && (read.blocks >= BRIEF.blocks || read.bytes >= BRIEF.bytes))) {
    const { link: next, levels, bytes } = waiting.pop()!
    read.blocks++
    try {
      const { type, fanout, links, data } = await blocks.open(next)
      read.bytes += links.reduce((sum, { name }) => sum + LINK_BYTES + name.length, data?.length ?? 0)
      const digits = type === 'shard' ? (Number(fanout) - 1).toString(16).length : 0
      for (const link of type === 'directory' || type === 'shard' ? links : [])
        if (digits > 0 && link.name.length === digits) add(link, { levels, bytes })
        else add(link, { levels: levels + 1, bytes: bytes + 1 + bytesOfName(link.name).length - digits })
    } catch (error) {
      if (isOpaque(error)) continue
      // A lost file must not keep its folder from being renamed.
      if (isBrief && !(error instanceof TreeEditError)) return
      throw error
    }
  }
}
