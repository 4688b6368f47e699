/**
 * Implements `-pid-file`, which names a file that contains the process ID while the node is running. Called by
 * `run.ts`.
 */

import { readFile, rm, writeFile } from 'node:fs/promises'
import { fileFault, StartError } from '@quorate/config/errors'

/**
 * Writes the process ID to a file.
 *
 * @param option - the name of the option as the user typed it, for the error message
 * @returns an object that removes the file when it is disposed
 * @throws {StartError} if the file cannot be written
 */
export async function writePidFile(path: string, option: string): Promise<AsyncDisposable> {
  const text = String(process.pid)
  try {
    await writeFile(path, text)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const why = code === 'ENOENT' ? 'its folder does not exist' : fileFault(error)
    throw new StartError(`cannot use ${option} ${path}: ${why}`, { cause: error })
  }
  return {
    async [Symbol.asyncDispose]() {
      // Another node may have overwritten the file in the meantime. In that case the file is left alone.
      if ((await readFile(path, 'utf8').catch(() => '')) === text) await rm(path).catch(() => undefined)
    }
  }
}
