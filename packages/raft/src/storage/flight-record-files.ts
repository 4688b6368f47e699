/**
 * Stores flight records as files `flight-<time>.record` in a folder that the application chooses. Only the owner can
 * read them, because they contain proposed commands. The newest few are kept.
 */

import { Lock } from '@quorate/base'
import { type FileSystem, nodeFileSystem, writeFileAtomically } from '@quorate/base/disk'
import type { FlightRecordStore } from '../ports.ts'

export interface FlightRecordFilesInit {
  /** Created with the first record. */
  readonly folder: string
  /** The number of records to keep. Older ones are deleted. @default 4 */
  readonly keep?: number
  /** @default the file system of the machine */
  readonly fileSystem?: FileSystem
  /** The current time, for the file names. @default the system's clock */
  readonly now?: () => Date
}

const DEFAULT_KEEP = 4
const FINISHED = /^flight-[\dTZ-]+\.record$/
const UNFINISHED = /^flight-[\dTZ-]+\.record\.new$/

export function openFlightRecordFiles(init: FlightRecordFilesInit): FlightRecordStore {
  const { folder, keep = DEFAULT_KEEP, fileSystem = nodeFileSystem, now = () => new Date() } = init
  const writing = new Lock()

  const write = async (parts: Iterable<Uint8Array>): Promise<string> => {
    await fileSystem.makeFolder(folder)
    const names = (await fileSystem.list(folder)) ?? []
    // Deletes incomplete files of an earlier process or of a full disk.
    for (const name of names) if (UNFINISHED.test(name)) await fileSystem.remove(`${folder}/${name}`)
    const finished = names.filter((name) => FINISHED.test(name))
    const newName = nameFor(now(), new Set(finished))
    await writeFileAtomically(fileSystem, folder, newName, parts, `${newName}.new`)
    // Names are in order of time, so the first are the oldest.
    const tooMany = finished.length + 1 - keep
    for (const name of finished.slice(0, Math.max(0, tooMany))) await fileSystem.remove(`${folder}/${name}`)
    return `${folder}/${newName}`
  }

  return { save: (parts) => writing.run(() => write(parts)) }
}

/** A name with the time in milliseconds. If it is taken, uses the next free millisecond. */
function nameFor(time: Date, taken: ReadonlySet<string>): string {
  for (let ms = time.getTime(); ; ms++) {
    const name = `flight-${new Date(ms).toISOString().replaceAll(/[:.]/g, '-')}.record`
    if (!taken.has(name)) return name
  }
}
