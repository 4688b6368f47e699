/**
 * Counts the starts of a data folder. The count is on disk before the node sends its first message, so a peer that
 * meets a lower count than before knows that the disk was put back to an older copy. The file also holds the term and
 * the length of the log at that start, which shows when the log itself is older than its counter.
 *
 * The application calls this after it has looked at the folder (`inspectGroup`) and before it starts the node.
 */

import { randomBytes } from 'node:crypto'
import { type FileSystem, nodeFileSystem, openDiskReserve, writeFileAtomically } from '@quorate/base/disk'
import type { Index, Term } from '../core/types.ts'
import type { NodeStart } from '../ports.ts'
import { decodeCheckedJson, encodeCheckedJson } from './checked-json.ts'

const BOOT_FILE = 'boot.json'

/** The content of the file. */
interface Counted {
  readonly boot: number
  readonly term: Term
}

/** The term and the end of the log on disk at this start. */
export interface DiskPosition {
  readonly term: Term
  /** Undefined if the log is damaged, and its end unknown until it is repaired. */
  readonly lastIndex: Index | undefined
}

/**
 * Counts this start, durably. If the disk is full, the space comes from the ballast file of the log.
 *
 * @param folder - the folder of the log; must exist
 * @returns the counted start, or a text that says why the log is older than its counter. In that case nothing was
 *   changed.
 */
export async function countBoot(
  folder: string,
  { term, lastIndex }: DiskPosition,
  fileSystem: FileSystem = nodeFileSystem
): Promise<NodeStart | string> {
  const counted = await readCount(fileSystem, folder)
  // Terms never decrease. The log may be shorter than before, because uncommitted entries can be cut.
  if (counted !== undefined && term < counted.term) {
    return `its term on disk is ${term}, and it was ${counted.term} when the node was started last: the log was lost, or put back to an older copy`
  }
  const boot = (counted?.boot ?? 0) + 1
  const content = encodeCheckedJson({ boot, term })
  await openDiskReserve({ folder, fileSystem }).spend(content.length, () =>
    writeFileAtomically(fileSystem, folder, BOOT_FILE, content)
  )
  return { boot, bootId: randomBytes(8).toString('hex'), term, lastIndex }
}

/**
 * Undefined if the file is missing or damaged. The count then starts again, and peers that remember a higher one will
 * report it.
 */
async function readCount(fileSystem: FileSystem, folder: string): Promise<Counted | undefined> {
  const bytes = await fileSystem.readFile(`${folder}/${BOOT_FILE}`)
  const content = bytes === undefined ? undefined : decodeCheckedJson(bytes)
  if (typeof content !== 'object' || content === null) return undefined
  const { boot, term } = content as Partial<Counted>
  return Number.isSafeInteger(boot) && Number.isSafeInteger(term) ? { boot: boot!, term: term! } : undefined
}
