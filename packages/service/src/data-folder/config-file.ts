/** Writes `service.json` and `identity.json`. `config/load.ts` and `identity.ts` read them. */

import { replaceFile } from '@quorate/base/disk'
import type { JsonObject } from '../config/field.ts'
import { editJson } from '../config/files/edit-json.ts'
import { readTextFile } from '../config/files/text-file.ts'
import { folderLayout } from './paths.ts'

/**
 * Writes a document as the `service.json` of a folder. See {@link saveJson}.
 *
 * @param folder must exist
 */
export async function saveConfig(folder: string, document: JsonObject): Promise<void> {
  await saveJson(folderLayout(folder).config, document, '  ')
}

/** Writes a file atomically, in UTF-8, and readable only by its owner. An existing file keeps its comments, layout and line ends. */
export async function saveJson(path: string, document: JsonObject, indent: string): Promise<void> {
  const written = await readTextFile(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return ''
    throw error
  })
  await replaceFile(path, editJson(written, document, indent), { mode: 0o600 })
}
