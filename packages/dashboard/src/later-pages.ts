/** The pages that `main.tsx` loads only when one of them is shown, which keeps the first load small. */

export { Denials } from './denials.tsx'
export { Files } from './files.tsx'
export { Owners } from './owners.tsx'
export { Tokens } from './tokens.tsx'
