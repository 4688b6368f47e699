/** Writes `service.json` and `identity.json`. `config/src/load.ts` and `identity.ts` read them. */

import { replaceFile } from '@quorate/base/disk'
import { editJson, type JsonObject, readTextFile } from '@quorate/config'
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
