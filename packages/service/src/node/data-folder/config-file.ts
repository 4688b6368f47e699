/**
 * Writes the JSON files that users may edit: `service.json` and `identity.json`. They are read by `config/src/load.ts`
 * and `identity.ts`.
 */

import { fallbackOn } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import { editJson, type JsonObject, readTextFile } from '@quorate/config'
import { folderLayout } from './paths.ts'

/**
 * Writes a document as the `service.json` of a folder, in the way that {@link saveJson} describes.
 *
 * @param folder - the data folder, which must exist
 */
export async function saveConfig(folder: string, document: JsonObject): Promise<void> {
  await saveJson(folderLayout(folder).config, document, '  ')
}

/**
 * Writes a JSON file atomically in UTF-8, readable only by the system user that owns it. If the file exists, its
 * comments, layout and line endings are preserved.
 */
export async function saveJson(path: string, document: JsonObject, indent: string): Promise<void> {
  const written = await readTextFile(path).catch(fallbackOn('ENOENT', ''))
  await replaceFile(path, editJson(written, document, indent), { mode: 0o600 })
}
