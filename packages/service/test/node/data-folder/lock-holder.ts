/** A program that locks a folder, prints this, and holds the lock until it is killed. Used by `folder-lock.test.ts`. */

import { lockFolder } from '../../../src/node/data-folder/folder-lock.ts'

try {
  lockFolder(process.argv[2] ?? '')
  process.stdout.write('locked\n')
  process.stdin.resume()
  // Garbage collection must not release the lock.
  globalThis.gc?.()
  process.stdout.write('collected\n')
} catch (error) {
  process.stdout.write(`refused: ${error instanceof Error ? error.message : String(error)}\n`)
}
