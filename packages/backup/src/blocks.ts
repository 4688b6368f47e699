/**
 * Passes on the functions that verify and decode one block, for `quorate-ctl get` and `cat`. The sources of `ctl`
 * cannot import `@quorate/ipfs` themselves: once `ctl` has been packed, they would find the built copy that
 * `link-bundled.mjs` leaves behind instead of the current sources.
 *
 * @packageDocumentation
 */

export { DAG_PB, inlineBytes, MAX_BLOCK_BYTES, matchesCid, PbNode, RAW, unpackCid } from '@quorate/ipfs/blocks'
