/**
 * Stores `PeersSeen` over restarts, in a small file with a checksum. The file is replaced by rename and not synced; if
 * it is missing or damaged, the table starts empty, which only makes rollbacks of peers harder to notice. The
 * application opens it before the transport and closes it after.
 */

import { rename, writeFile } from 'node:fs/promises'
import { Tasks } from '@quorate/base'
import { nodeFileSystem } from '@quorate/base/disk'
import type { NodeId } from '../core/types.ts'
import { decodeCheckedJson, encodeCheckedJson } from '../storage/checked-json.ts'
import { PeersSeen, type Seen } from './peers-seen.ts'

/** How often a changed table is written. */
const WRITE_INTERVAL_MS = 1_000

export interface SeenFile {
  readonly seen: PeersSeen
  /** Writes the last changes, and stops. Never rejects. */
  close(): Promise<void>
}

/**
 * @param path - the file. Its folder must exist.
 * @throws the error of the system if the file exists and cannot be opened
 */
export async function openSeenFile(path: string): Promise<SeenFile> {
  const seen = new PeersSeen(await read(path))
  let written = seen.changeCount
  const write = (): Promise<void> => {
    const { changeCount } = seen
    if (changeCount === written) return Promise.resolve()
    const content = encodeCheckedJson([...seen.entries()].map(([name, { lost, ...rest }]) => toRow(name, rest, lost)))
    return writeFile(`${path}.tmp`, content, { mode: 0o600 })
      .then(() => rename(`${path}.tmp`, path))
      .then(() => {
        written = changeCount
      })
      .catch(() => undefined)
  }
  const tasks = new Tasks()
  tasks.every(WRITE_INTERVAL_MS, write)
  return {
    seen,
    close: async () => {
      await tasks.stop()
      await write()
    }
  }
}

const toRow = (name: NodeId, seen: Omit<Seen, 'lost'>, lost: string | undefined): object =>
  lost === undefined ? { name, ...seen } : { name, ...seen, lost }

async function read(path: string): Promise<[NodeId, Seen][]> {
  const bytes = await nodeFileSystem.readFile(path)
  const rows = bytes === undefined ? undefined : decodeCheckedJson(bytes)
  if (!Array.isArray(rows)) return []
  // The checksum is right, so this program wrote the file. An older version may have written fewer fields.
  return (rows as Partial<Seen & { name: NodeId }>[]).flatMap(({ name, ...seen }): [NodeId, Seen][] => {
    const { boot, bootId, term, matchTerm = 0, matchIndex = 0, lost } = seen
    if (name === undefined || boot === undefined || bootId === undefined || term === undefined) return []
    return [[name, { boot, bootId, term, matchTerm, matchIndex, lost }]]
  })
}
