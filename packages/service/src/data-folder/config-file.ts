/** Writes `service.json`. `config/load.ts` reads it. */

import { replaceFile } from '@quorate/base/disk'
import type { JsonObject } from '../config/field.ts'
import { folderLayout } from './paths.ts'

/**
 * Writes a document as the `service.json` of a folder, atomically, and readable only by its owner.
 *
 * @param folder must exist
 */
export async function saveConfig(folder: string, document: JsonObject): Promise<void> {
  await replaceFile(folderLayout(folder).config, `${JSON.stringify(document, null, 2)}\n`, { mode: 0o600 })
}
