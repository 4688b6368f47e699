/**
 * A small entry point for verifying a single block and extracting its links. Backups need nothing else, so
 * `quorate-ctl` does not have to load the code for DAG walks and UnixFS.
 *
 * @packageDocumentation
 */

export { DAG_PB, hashFunctionOf, IDENTITY, inlineBytes, matchesCid } from './cids.ts'
export { isLeafCodec, linksOf } from './links.ts'
