/**
 * Small files in the node's folder that must outlast its index. Most tell `deletion-gate.ts` why deleting blocks may be
 * unsafe. Both the embedded node and its embedder (the program that embeds it) write them. This module is separate so
 * that the embedder does not have to load the store.
 */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fallbackOn } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'

/**
 * Returns the path of the file that records that the node has lost its list of pins. The file exists until every pin
 * that the embedder wants has been restored.
 *
 * @param folder - the folder of the embedded node
 */
export const lostPinsNoteIn = (folder: string): string => join(folder, 'pins.lost')

export const noteLostPins = (folder: string): Promise<void> => replaceFile(lostPinsNoteIn(folder), '', { mode: 0o600 })

/**
 * Returns the path of the file that lists the clusters for which the node has stored blocks, one cluster ID per line.
 */
export const clustersFileIn = (folder: string): string => join(folder, 'clusters')

/** Reads a text file. Resolves to undefined if the file is missing. */
export const readNote = (path: string): Promise<string | undefined> =>
  readFile(path, 'utf8').catch(fallbackOn('ENOENT'))

/** The file `labels` shows that a release with private blocks has run in this folder (`publicity.ts`). */
export const noteLabels = (folder: string): Promise<void> => replaceFile(join(folder, 'labels'), '', { mode: 0o600 })

export const hasLabelsNote = async (folder: string): Promise<boolean> =>
  (await readNote(join(folder, 'labels'))) !== undefined

export const readClusters = async (folder: string): Promise<readonly string[]> =>
  ((await readNote(clustersFileIn(folder))) ?? '').split('\n').filter((line) => line !== '')

/**
 * Records that the node in `folder` stores blocks for this cluster. A write error is ignored if no other cluster is
 * recorded yet.
 */
export async function noteCluster(folder: string, clusterId: string): Promise<void> {
  const known = await readClusters(folder)
  if (known.includes(clusterId)) return
  await replaceFile(clustersFileIn(folder), `${[...known, clusterId].join('\n')}\n`, { mode: 0o600 }).catch(
    (error: unknown) => {
      if (known.length > 0) throw error
    }
  )
}
