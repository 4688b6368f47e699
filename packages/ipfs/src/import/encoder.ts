/** The parts of the importer with which `quorate-ctl` converts a folder into blocks. Loaded by `dag/blocks.ts`. */

export { utf8Of } from './dag-pb.ts'
export { AddError } from './errors.ts'
export { handOff } from './hand-off.ts'
export { importFiles } from './import-files.ts'
export { storedStat, UnixfsWriter } from './unixfs.ts'
