/** The pages and views that `later.tsx` loads only when one of them is shown, which keeps the first load small. */

export { Cluster } from './cluster.tsx'
export { Denials } from './denials.tsx'
export { Files } from './files/files.tsx'
export { Names } from './names.tsx'
export { Owners } from './owners.tsx'
export { Pins } from './pins.tsx'
export { Tokens } from './tokens.tsx'
export { Trash } from './trash.tsx'
