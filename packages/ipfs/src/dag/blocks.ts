/**
 * The hash and the links of a single block. Backups need no more, so `quorate-ctl` loads neither the walks nor UnixFS.
 *
 * @packageDocumentation
 */

export { DAG_PB, hashFunctionOf, IDENTITY, inlineBytes, matchesCid } from './cids.ts'
export { isLeafCodec, linksOf } from './links.ts'
