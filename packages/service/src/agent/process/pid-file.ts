/** The file of `-pid-file`, which contains the process ID while the node runs. Called by `run.ts`. */

import { readFile, rm, writeFile } from 'node:fs/promises'
import { fileFault, StartError } from '@quorate/config/errors'

/**
 * @param option - as the user typed it
 * @returns removes the file
 * @throws {StartError} if it cannot be written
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
      // Another node may have written the file since.
      if ((await readFile(path, 'utf8').catch(() => '')) === text) await rm(path).catch(() => undefined)
    }
  }
}
