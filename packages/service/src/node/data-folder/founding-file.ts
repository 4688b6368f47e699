/**
 * Reads and writes `founding.json`, which contains the founding ID of the cluster whose content this peer stores. The
 * file remains when the peer loses its consensus data or its membership.
 */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fallbackOn } from '@quorate/base'
import * as z from 'zod'
import { DamagedFileError, readChecked, writeChecked } from './group-file.ts'

const FILE = 'founding.json'

/**
 * Returns the stored founding ID, or undefined if the file is missing or damaged. The peer writes the file again once
 * it takes part in its cluster.
 */
export async function readFoundingId(folder: string): Promise<string | undefined> {
  const read = await readChecked(join(folder, FILE), z.object({ id: z.string() })).catch(fallbackOn(DamagedFileError))
  return read?.id
}

/** Stores the founding ID. If `id` is undefined because the cluster has no founding ID, the file is deleted. */
export async function writeFoundingId(folder: string, id: string | undefined): Promise<void> {
  if (id === undefined) await rm(join(folder, FILE), { force: true })
  else if (id !== (await readFoundingId(folder))) await writeChecked(folder, FILE, { id })
}
