/** `founding.json` has the founding ID of the cluster whose content this peer stores. It outlasts the consensus data and the membership. */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import { DamagedFileError, readChecked, writeChecked } from './group-file.ts'

const FILE = 'founding.json'

/** @returns undefined if the file is missing or damaged. It is written again once the peer takes part in its cluster */
export async function readFoundingId(folder: string): Promise<string | undefined> {
  try {
    return (await readChecked(join(folder, FILE), z.object({ id: z.string() })))?.id
  } catch (error) {
    if (error instanceof DamagedFileError) return undefined
    throw error
  }
}

/** @param id - undefined if the cluster has none */
export async function writeFoundingId(folder: string, id: string | undefined): Promise<void> {
  if (id === undefined) await rm(join(folder, FILE), { force: true })
  else if (id !== (await readFoundingId(folder))) await writeChecked(folder, FILE, { id })
}
