/** The files in which the embedded node and its embedder note doubts for `deletion-gate.ts`. This stands alone, so that the embedder need not load the store. */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { replaceFile } from '@quorate/base/disk'

/** This file is there from the loss of the node's list of pins until every wanted pin is back. @param folder - the folder of the node */
export const lostPinsNoteIn = (folder: string): string => join(folder, 'pins.lost')

export const noteLostPins = (folder: string): Promise<void> => replaceFile(lostPinsNoteIn(folder), '', { mode: 0o600 })

/** Each line is the ID of a cluster for which the node has stored blocks. */
export const clustersFileIn = (folder: string): string => join(folder, 'clusters')

/** Undefined if the file is missing. */
export const readNote = (path: string): Promise<string | undefined> =>
  readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error
    return undefined
  })

export const readClusters = async (folder: string): Promise<readonly string[]> =>
  ((await readNote(clustersFileIn(folder))) ?? '').split('\n').filter((line) => line !== '')

/** Records that the node in `folder` stores blocks for this cluster. A failure is ignored if the file names no other one. */
export async function noteCluster(folder: string, clusterId: string): Promise<void> {
  const known = await readClusters(folder)
  if (known.includes(clusterId)) return
  await replaceFile(clustersFileIn(folder), `${[...known, clusterId].join('\n')}\n`, { mode: 0o600 }).catch(
    (error: unknown) => {
      if (known.length > 0) throw error
    }
  )
}
