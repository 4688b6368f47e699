/** The pages and the code that are loaded only when one of them is needed, which keeps the first load small. */

export { Cluster } from './cluster.tsx'
export { Denials } from './denials.tsx'
export { Files } from './files/files.tsx'
export { uploadToTree } from './files/upload.ts'
export { Names } from './names.tsx'
export { Owners } from './owners.tsx'
export { Tokens } from './tokens.tsx'
export { Trash } from './trash.tsx'
