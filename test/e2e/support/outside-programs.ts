/** Finds the programs of other projects that tests compare Quorate with. A test that lacks its program is skipped with the reason. */

import { accessSync, constants, statSync } from 'node:fs'
import { delimiter, resolve } from 'node:path'

export interface OutsideProgram {
  /** The command line for `run`. It is empty if the program is missing. */
  readonly command: readonly string[]
  /** The option `skip` of a test that needs the program: the reason, or false if the program is there. */
  readonly skip: string | false
}

function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK)
    return statSync(file).isFile()
  } catch {
    return false
  }
}

/** Looks in the folder `PEERS_BIN`, then in the folders of `PATH`. */
export function outsideProgram(name: string): OutsideProgram {
  const file = [process.env.PEERS_BIN ?? '', ...(process.env.PATH ?? '').split(delimiter)]
    .filter((folder) => folder !== '')
    .map((folder) => resolve(folder, name))
    .find(isExecutable)
  return file === undefined ? { command: [], skip: `${name} is not installed` } : { command: [file], skip: false }
}
