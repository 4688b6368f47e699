/** Exports of earlier releases that programs may still use. Only `index.ts` imports this file. */

import { quietLengths as quiet } from './library-patches/quiet-lengths.ts'

/** @deprecated Use `fastNoise`, which includes it. */
export const quietLengths: typeof quiet = quiet
